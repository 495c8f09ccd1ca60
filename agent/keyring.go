package agent

import (
	"context"
	"encoding/base64"
	"errors"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

// Keyring asks every member for its gossip keys.
func (ms *membership) Keyring(ctx context.Context) (api.Keyring, error) {
	r, err := ms.cluster.ListKeys(ctx)
	return ms.apiKeyring(r), keyProblem(err)
}

// ChangeKeyring changes the gossip keys of every member.
func (ms *membership) ChangeKeyring(ctx context.Context, q api.KeyringRequest) (api.Keyring, error) {
	key, err := base64.StdEncoding.Strict().DecodeString(q.Key)
	if err != nil {
		// Leave out err, which could quote the key.
		return api.Keyring{}, api.KindBadRequest.Problem("key is not base64", "send a line that peer keygen prints")
	}
	changesPrimary := q.Op == api.KeyringRotate || q.Op == api.KeyringUse
	if changesPrimary && ms.cfg.EncryptFile == "" && ms.cluster.Stats().Encrypted {
		return api.Keyring{}, api.KindKeysKept.Problem("this agent was started without a key file, and would be locked out at its next restart", "restart it with encrypt_file, then repeat the command")
	}
	var r cluster.KeyReport
	switch q.Op {
	case api.KeyringRotate:
		r, err = ms.cluster.Rotate(ctx, key)
	case api.KeyringInstall:
		r, err = ms.cluster.InstallKey(ctx, key)
	case api.KeyringUse:
		r, err = ms.cluster.UseKey(ctx, q.Fingerprint)
	case api.KeyringRemove:
		r, err = ms.cluster.RemoveKey(ctx, q.Fingerprint)
	default:
		return api.Keyring{}, api.KindBadRequest.Problem("op must be rotate, install, use or remove", "see /openapi.json for the shape")
	}
	if failed := r.Err(); err == nil && failed != nil {
		ms.logger.Warn("failed to change the gossip keys of some members; see `peer keyring list`", "key", r.Fingerprint, "err", failed)
	}
	return ms.apiKeyring(r), keyProblem(err)
}

// keyProblem converts the error of a keyring operation to an *api.Problem with a suggested fix.
// KindKeysKept means that the change was refused and the keys are unchanged.
func keyProblem(err error) error {
	fix := "see `peer keyring list`"
	switch {
	case err == nil:
		return nil
	case errors.Is(err, cluster.ErrUnknownKey):
		return api.KindNoKey.Problem(err.Error(), fix)
	case errors.Is(err, cluster.ErrPlainGossip):
		err = errors.New("gossip is not encrypted, so no key can be sent over it")
		fix = "make a key with `peer keygen -o FILE`, copy the file to every host, name it as encrypt_file in each peer.yaml, and run there: peer keyring install FILE"
	case errors.Is(err, cluster.ErrPrimaryKey):
		fix = "run `peer keyring rotate` first: it makes another key the primary one"
	}
	return api.KindKeysKept.Problem(err.Error(), fix)
}

// apiKeyring combines this member's keys and the members' replies in r into the API's type.
func (ms *membership) apiKeyring(r cluster.KeyReport) api.Keyring {
	k := api.Keyring{Schema: api.SchemaKeyring, Encrypted: ms.cluster.Stats().Encrypted, Fingerprint: r.Fingerprint, Absent: r.Absent}
	for _, i := range ms.cluster.Keys() {
		x := api.KeyringKey{Fingerprint: i.Fingerprint, Primary: i.Primary}
		if !i.Until.IsZero() {
			until := i.Until.UTC()
			x.Until = &until
		}
		k.Keys = append(k.Keys, x)
	}
	for _, m := range r.Members {
		x := api.KeyringMember{Name: m.Name, Addr: m.Addr.String(), Keys: m.Keys, Note: m.Note}
		if m.Err != nil {
			x.Error = m.Err.Error()
		}
		k.Members = append(k.Members, x)
	}
	if !r.Until.IsZero() {
		until := r.Until.UTC()
		k.Until = &until
	}
	return k
}
