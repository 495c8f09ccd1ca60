package httpapi

import (
	"cmp"
	"context"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// keyringTimeout bounds the wait for members that do not answer; it is below
// httpserver.WriteTimeout.
const keyringTimeout = 10 * time.Second

// keyringAPI reads and changes the gossip keys of all members.
type keyringAPI struct{ admin Admin }

func (a keyringAPI) get(r *request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), keyringTimeout)
	defer cancel()
	return normalizeKeyring(a.admin.Keyring(ctx))
}

func (a keyringAPI) change(r *request) (any, error) {
	var req api.KeyringRequest
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	if err := checkKeyring(req); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), keyringTimeout)
	defer cancel()
	return normalizeKeyring(a.admin.ChangeKeyring(ctx, req))
}

// checkKeyring returns an error unless q has exactly the fields that its operation needs.
func checkKeyring(req api.KeyringRequest) error {
	const fix = `send {"op":"rotate"}, {"op":"install","key":"BASE64"}, or {"op":"use","fingerprint":"…"}; remove also takes a fingerprint`
	switch req.Op {
	case api.KeyringRotate:
		if req.Fingerprint != "" {
			return badRequest(fix, "rotate does not accept a fingerprint")
		}
	case api.KeyringInstall:
		if req.Key == "" || req.Fingerprint != "" {
			return badRequest(fix, "install requires a key and does not accept a fingerprint")
		}
	case api.KeyringUse, api.KeyringRemove:
		if req.Fingerprint == "" || req.Key != "" {
			return badRequest(fix, "%s requires a fingerprint and does not accept a key", req.Op)
		}
	default:
		return badRequest(fix, "op must be rotate, install, use or remove")
	}
	return nil
}

// normalizeKeyring prepares the result of a keyring call for the client: it replaces nil slices
// with empty ones and converts err to an *api.Problem.
func normalizeKeyring(k api.Keyring, err error) (api.Keyring, error) {
	k.Schema = cmp.Or(k.Schema, api.SchemaKeyring)
	k.Keys = orEmpty(k.Keys)
	k.Absent = orEmpty(k.Absent)
	members := make([]api.KeyringMember, len(k.Members))
	for i, m := range k.Members {
		m.Keys = orEmpty(m.Keys)
		members[i] = m
	}
	k.Members = members
	return k, ensureProblem(err, api.KindKeysKept, "see GET /v1/keyring for the keys of each member")
}
