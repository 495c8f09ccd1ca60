package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"time"

	"github.com/peerhq/peer/cluster/internal/keys"
)

// KeyInfo describes one gossip key without revealing it.
type KeyInfo struct {
	Fingerprint string
	Primary     bool      // it is used to encrypt; the others only decrypt
	Until       time.Time // when a retired key is removed; zero for other keys
}

// KeyOutcome is the result of a key command at one member.
type KeyOutcome struct {
	Name string
	Addr netip.AddrPort
	Keys []string // fingerprints of the member's current keys, the primary first
	Note string   // set if the command succeeded, but something needs attention
	Err  error    // nil if the command succeeded
}

// KeyReport is the result of a key command to the whole cluster.
type KeyReport struct {
	Fingerprint string       // identifies the key that the command was about
	Members     []KeyOutcome // this peer and all alive or suspect members, sorted by name
	// Absent lists the known members that were not contacted because they are down. They can
	// rejoin with the old key until Until. If gossip is not encrypted yet, it lists all members
	// that may lack the key.
	Absent []string
	Until  time.Time // zero if no key was retired
}

// Err returns the errors of all members as one, nil if all succeeded.
func (r KeyReport) Err() error {
	var errs []error
	for _, m := range r.Members {
		if m.Err != nil {
			errs = append(errs, fmt.Errorf("%s at %s: %w", m.Name, m.Addr, m.Err))
		}
	}
	return errors.Join(errs...)
}

var (
	// ErrPlainGossip means that gossip is not encrypted; keys are sent only over encrypted
	// gossip.
	ErrPlainGossip = keys.ErrNotEncrypted
	// ErrUnknownKey means that no installed key has the given fingerprint.
	ErrUnknownKey = keys.ErrUnknownKey
	// ErrPrimaryKey is returned for an attempt to remove the key that encrypts.
	ErrPrimaryKey = keys.ErrPrimaryKey
	// ErrSwitching means that the cluster is still being switched to encryption.
	ErrSwitching = keys.ErrSwitching
)

// ReadKeyFile returns the gossip keys in the file at path. The first one encrypts, all
// decrypt. The file has one key on each line, in base64, of 16, 24 or 32 bytes; '#'
// begins a comment. A file that other users may read is refused (`peer help security` has
// the rule), and so is one without a key or with anything else in it. The error tells how to
// fix it, and never quotes the content.
func ReadKeyFile(path string) ([][]byte, error) { return keys.ReadFile(path) }

// NewKey returns a new gossip key of 32 bytes from random, as a line for ReadKeyFile
// without its newline.
func NewKey(random io.Reader) (string, error) { return keys.Generate(random) }

// Fingerprint returns 16 hexadecimal digits that identify key without revealing it. They
// may be shown and logged.
func Fingerprint(key []byte) string { return keys.Fingerprint(key) }

// Keys returns the installed keys, the primary first.
func (c *Cluster) Keys() []KeyInfo {
	var out []KeyInfo
	for _, k := range c.keys.Keys() {
		out = append(out, KeyInfo(k))
	}
	return out
}

// InstallKey makes every member accept messages encrypted with key. In a cluster without keys it
// changes only this peer and must be called on each one; it begins the switch to encryption, which
// completes when all members have the key. Members without the key stay in the cluster meanwhile.
func (c *Cluster) InstallKey(ctx context.Context, key []byte) (KeyReport, error) {
	return keyReport(c.keys.Install(ctx, key))
}

// UseKey makes every member encrypt with the installed key that has this fingerprint. The
// previous key is accepted for another Config.KeyGrace. It fails with ErrPlainGossip,
// ErrSwitching or ErrUnknownKey.
func (c *Cluster) UseKey(ctx context.Context, fingerprint string) (KeyReport, error) {
	return keyReport(c.keys.Use(ctx, fingerprint))
}

// RemoveKey removes the key with this fingerprint from every member. A member that has no other
// key is locked out. It fails with ErrPlainGossip, ErrSwitching, ErrUnknownKey or ErrPrimaryKey.
func (c *Cluster) RemoveKey(ctx context.Context, fingerprint string) (KeyReport, error) {
	return keyReport(c.keys.Remove(ctx, fingerprint))
}

// Rotate makes every member encrypt with key, and accept the previous keys for
// Config.KeyGrace, so that absent members can return. If key is empty, a random one is
// used. It may be repeated: that changes nothing at members that succeeded before. It
// fails with ErrPlainGossip or ErrSwitching. With Config.KeyFile it also fails, and changes
// nothing, if a member cannot store the key; so does UseKey. If ctx ends, it takes up to 3 s
// to finish the rotation or to roll it back.
func (c *Cluster) Rotate(ctx context.Context, key []byte) (KeyReport, error) {
	return keyReport(c.keys.Rotate(ctx, key))
}

// ListKeys asks every member which keys it has. Without encryption it asks only this
// peer.
func (c *Cluster) ListKeys(ctx context.Context) (KeyReport, error) {
	return keyReport(c.keys.List(ctx))
}

func keyReport(r keys.Report, err error) (KeyReport, error) {
	out := KeyReport{Fingerprint: r.Fingerprint, Absent: r.Absent, Until: r.Until}
	for _, m := range r.Members {
		out.Members = append(out.Members, KeyOutcome(m))
	}
	return out, err
}
