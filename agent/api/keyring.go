package api

import (
	"context"
	"net/http"
	"time"
)

// Keyring answers GET and POST /v1/keyring: the fingerprints of every member's gossip
// keys. It never contains a key.
type Keyring struct {
	Schema string `json:"schema"`
	// Encrypted says whether all gossip is encrypted. If there are keys and it is false,
	// the cluster is changing to encryption.
	Encrypted   bool            `json:"encrypted"`
	Fingerprint string          `json:"fingerprint,omitempty"` // the key that was changed, or else the primary key
	Keys        []KeyringKey    `json:"keys"`                  // the keys of this agent, the primary one first
	Members     []KeyringMember `json:"members"`               // sorted by name
	// Absent lists the known members that were down. After a rotation they may rejoin
	// with the old key until Until.
	Absent []string   `json:"absent"`
	Until  *time.Time `json:"until,omitempty"`
}

// KeyringKey is one key that an agent holds.
type KeyringKey struct {
	Fingerprint string     `json:"fingerprint"`
	Primary     bool       `json:"primary"`         // this key encrypts outgoing gossip
	Until       *time.Time `json:"until,omitempty"` // when an old key is removed
}

// KeyringMember is the answer of one member.
type KeyringMember struct {
	Name  string   `json:"name"`
	Addr  string   `json:"addr"`
	Keys  []string `json:"keys"`            // the fingerprints of its keys, the primary key first
	Note  string   `json:"note,omitempty"`  // set if the member made the change, but loses it when it restarts
	Error string   `json:"error,omitempty"` // why the member did not make the change
}

// KeyringOp is a change of every member's gossip keys.
type KeyringOp string

// The changes of a keyring.
const (
	KeyringRotate  KeyringOp = "rotate"  // add a key and encrypt with it; older keys stay valid for the time of the key_grace setting
	KeyringInstall KeyringOp = "install" // add a key
	KeyringUse     KeyringOp = "use"     // encrypt with an installed key
	KeyringRemove  KeyringOp = "remove"  // remove a key
)

// KeyringRequest is the body of POST /v1/keyring.
type KeyringRequest struct {
	Op          KeyringOp `json:"op"`
	Key         string    `json:"key,omitempty"`         // base64, for rotate and install; rotate creates one by default
	Fingerprint string    `json:"fingerprint,omitempty"` // for use and remove
}

// Keyring returns the fingerprints of each member's keys.
func (c *Client) Keyring(ctx context.Context) (Keyring, error) {
	return get[Keyring](ctx, c, "/v1/keyring", nil, 0)
}

// ChangeKeyring changes the gossip keys of every member. If some members did not make the
// change, the answer names them, and there is no error.
func (c *Client) ChangeKeyring(ctx context.Context, r KeyringRequest) (Keyring, error) {
	return ask[Keyring](ctx, c, http.MethodPost, "/v1/keyring", nil, r, 0)
}
