package keys

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/internal/base/textfile"
)

// A peer that was started with a key file rewrites it when the keys change, so that it restarts
// with them. The file has one key on each line; the first, the primary key, encrypts. Two more
// facts are stored as comments, which ReadFile ignores: the time until which a replaced (old) key
// is accepted, and the epoch (logical timestamp) of the last command that changed the keys.

const (
	untilPrefix = "until "
	epochPrefix = "epoch "
)

// encodeKeys returns the content of a key file.
func encodeKeys(set *keySet, now time.Time) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "# Gossip keys, one a line: the first encrypts, all decrypt. Keep them secret.\n")
	fmt.Fprintf(&b, "# Written by peer at %s, %s%d\n", now.UTC().Format(time.RFC3339), epochPrefix, set.epoch)
	for _, k := range set.keys {
		b.WriteString(base64.StdEncoding.EncodeToString(k.raw))
		if k.IsOld() {
			fmt.Fprintf(&b, " # %s%s", untilPrefix, k.until.UTC().Format(time.RFC3339))
		}
		b.WriteByte('\n')
	}
	return b.Bytes()
}

// parseKeyComments parses the comments of a key file. It returns the expiry of each old key, by
// fingerprint, and the epoch of the last command. It ignores other comments.
func parseKeyComments(data []byte) (until map[string]time.Time, epoch uint64) {
	until = map[string]time.Time{}
	for line := range strings.Lines(string(data[:min(len(data), maxKeyFileBytes)])) {
		text, comment, ok := strings.Cut(strings.TrimSpace(line), "#")
		if !ok {
			continue
		}
		if _, s, ok := strings.Cut(comment, epochPrefix); ok && text == "" {
			if n, err := strconv.ParseUint(strings.TrimSpace(s), 10, 64); err == nil && n < 1<<62 {
				epoch = max(epoch, n)
			}
		}
		if _, s, ok := strings.Cut(comment, untilPrefix); ok && text != "" {
			if at, err := time.Parse(time.RFC3339, strings.TrimSpace(s)); err == nil {
				if key, err := parseKey([]byte(strings.TrimSpace(text))); err == nil {
					until[Fingerprint(key)] = at
				}
			}
		}
	}
	return until, epoch
}

// initialKeys returns the key set to start with: cfg.Keys, with the expiry times and the epoch
// from the comments in the key file. stored is the content of that file.
func initialKeys(cfg Config) (set *keySet, stored []byte, err error) {
	if cfg.File != "" && len(cfg.Keys) > 0 {
		stored, _ = cfg.FS.ReadFile(cfg.File) // the keys work without the comments
	}
	until, epoch := parseKeyComments(stored)
	set = &keySet{epoch: epoch}
	for i, raw := range cfg.Keys {
		k, err := newKey(raw)
		if err != nil {
			return nil, nil, err
		}
		entry := keyEntry{Key: k}
		if i > 0 {
			entry.until = until[k.fingerprint]
		}
		if set.find(k.fingerprint) < 0 {
			set.keys = append(set.keys, entry)
		}
	}
	return set.withoutExpired(cfg.Now()), stored, nil
}

// keyStore keeps the key file up to date. It is used while Keyring.changeMu is held.
type keyStore struct {
	ring        *Keyring
	lastContent []byte // content of the file when this peer last read or wrote it
}

// save writes set to the key file, if there is one. installed is a key that was just added and may
// become the primary key next, or nil. The file may be read-only and maintained by an operator. So
// a failed write is not an error if the file already begins with the right key: installed, or the
// primary key if installed is nil. The caller holds Keyring.changeMu.
func (ks *keyStore) save(set *keySet, installed *Key) error {
	if ks.ring.cfg.File == "" {
		return nil
	}
	path := ks.ring.cfg.File
	// Replace the target of a symbolic link, not the link.
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	data := encodeKeys(set, ks.ring.cfg.Now())
	err := ks.ring.cfg.FS.WriteFile(path, data)
	if err == nil {
		ks.lastContent = data
	} else if current, readErr := ks.ring.cfg.FS.ReadFile(ks.ring.cfg.File); readErr == nil {
		ks.lastContent = current
		if fileSuffices(current, set, cmp.Or(installed, set.keys[0].Key)) {
			err = nil
		}
	}
	ks.ring.mu.Lock()
	defer ks.ring.mu.Unlock()
	ks.ring.fileErr = err
	ks.ring.lastSaveAttempt = time.Now()
	return err
}

// fileSuffices reports whether a key file with the content data is good enough for a restart. It
// must begin with the key wantFirst, and it must have no key that set lacks, because a restart
// would bring such a removed key back.
func fileSuffices(data []byte, set *keySet, wantFirst *Key) bool {
	keys, err := parseKeys(textfile.Decode(data))
	return err == nil && bytes.Equal(keys[0], wantFirst.raw) &&
		!slices.ContainsFunc(keys, func(k []byte) bool { return set.find(Fingerprint(k)) < 0 })
}

// wasReplaced reports whether an operator has changed the key file since this peer last read or
// wrote it, for example because a key leaked. Background writes must leave such a file alone; only
// an explicit change of keys overwrites it. The caller holds Keyring.changeMu.
func (ks *keyStore) wasReplaced() (bool, error) {
	if ks.ring.cfg.File == "" {
		return false, nil
	}
	data, err := ks.ring.cfg.FS.ReadFile(ks.ring.cfg.File)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil && !bytes.Equal(data, ks.lastContent), err
}

// retrySave writes the key file again if the last write failed at least saveRetryInterval ago. It
// reports whether nothing is left to write.
func (ks *keyStore) retrySave(now time.Time) bool {
	ks.ring.changeMu.Lock()
	defer ks.ring.changeMu.Unlock()
	ks.ring.mu.Lock()
	failed := ks.ring.fileErr != nil
	due := now.Sub(ks.ring.lastSaveAttempt) >= saveRetryInterval
	ks.ring.mu.Unlock()
	if !failed || !due {
		return !failed
	}
	switch replaced, err := ks.wasReplaced(); {
	case err != nil:
		return false
	case replaced:
		ks.ring.cfg.Logger.Warn("the key file was replaced; not overwriting it", "fix", "`peer doctor` says whether it has the current key")
		ks.ring.mu.Lock()
		defer ks.ring.mu.Unlock()
		ks.ring.fileErr = nil
		return true
	}
	if ks.save(ks.ring.set.Load(), nil) != nil {
		return false
	}
	ks.ring.cfg.Logger.Info("the key file is up to date again")
	return true
}
