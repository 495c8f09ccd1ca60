package keys

import (
	"context"
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestKeyFileCommentsRoundTrip(t *testing.T) {
	until := time.Date(2026, 11, 27, 8, 0, 0, 0, time.UTC)
	set := (&keySet{epoch: 1 << 51}).withKey(key(t, 1)).withPrimary(key(t, 2), until, true)
	data := encodeKeys(set, until.Add(-time.Hour))
	keys, err := parseKeys(data)
	if err != nil || len(keys) != 2 || keys[0][0] != 2 || keys[1][0] != 1 {
		t.Fatalf("parseKeys() = %v, %v, want keys 2 and 1", keys, err)
	}
	ends, epoch := parseKeyComments(data)
	if len(ends) != 1 || !ends[key(t, 1).fingerprint].Equal(until) || epoch != 1<<51 {
		t.Errorf("parseKeyComments() = %v, %d, want key 1 expiring at %v and epoch 1<<51", ends, epoch, until)
	}
	for _, s := range []string{"", "# until tomorrow", "# epoch", "# epoch -1", "# epoch 99999999999999999999", "x # until 2026-11-27T08:00:00Z", string(data[:50])} {
		if ends, epoch := parseKeyComments([]byte(s)); len(ends) != 0 || epoch != 0 {
			t.Errorf("parseKeyComments(%q) = %v, %d, want no expiry and epoch 0", s, ends, epoch)
		}
	}
}

// fakeDisk is an FS that holds a single file and can simulate a full disk.
type fakeDisk struct {
	full   atomic.Bool
	broken atomic.Bool // reads fail too
	writes atomic.Int64
	data   atomic.Value // a string
}

func (d *fakeDisk) ReadFile(string) ([]byte, error) {
	if d.broken.Load() {
		return nil, syscall.EIO
	}
	if s, ok := d.data.Load().(string); ok {
		return []byte(s), nil
	}
	return nil, fs.ErrNotExist
}

func (d *fakeDisk) WriteFile(_ string, data []byte) error {
	d.writes.Add(1)
	if d.full.Load() || d.broken.Load() {
		return syscall.ENOSPC
	}
	d.data.Store(string(data))
	return nil
}

// A write that fails on a full disk is retried until it succeeds, unless the operator replaces the
// key file first.
func TestSaveIsRetriedAfterFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &fakeDisk{}
		disk.full.Store(true)
		r, err := New(Config{Keys: [][]byte{key(t, 1).raw}, File: "gossip.key", FS: disk, Grace: 5 * time.Minute, Members: fakeMembers{&fakeCluster{}, member("a")}})
		if err != nil {
			t.Fatal(err)
		}
		r.Start()
		defer r.Close()
		if _, err := r.runCommand(t.Context(), opRotate, key(t, 2), r.cfg.Grace); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute) // the first key is gone, so nothing else wakes the process
		synctest.Wait()
		if r.Status().FileErr == nil || disk.writes.Load() > 25 {
			t.Errorf("on a full disk: FileErr = %v after %d writes, want an error and at most 25 writes", r.Status().FileErr, disk.writes.Load())
		}
		disk.full.Store(false)
		time.Sleep(saveRetryInterval + time.Second)
		synctest.Wait()
		if keys, err := parseKeys([]byte(disk.data.Load().(string))); err != nil || len(keys) != 1 || keys[0][0] != 2 || r.Status().FileErr != nil {
			t.Errorf("saved keys = %v (parse error %v), FileErr = %v, want only key 2 and no errors", keys, err, r.Status().FileErr)
		}
		before := disk.writes.Load()
		time.Sleep(time.Hour)
		synctest.Wait()
		if disk.writes.Load() != before {
			t.Errorf("%d writes of an unchanged file, want 0", disk.writes.Load()-before)
		}

		disk.full.Store(true)
		if _, err := r.runCommand(t.Context(), opRotate, key(t, 3), r.cfg.Grace); err != nil {
			t.Fatal(err)
		}
		disk.data.Store("the operator's")
		disk.full.Store(false)
		time.Sleep(2 * saveRetryInterval)
		if disk.data.Load() != "the operator's" || r.Status().FileErr != nil {
			t.Errorf("key file = %q, FileErr = %v, want the operator's file and no error", disk.data.Load(), r.Status().FileErr)
		}
	})
}

// newKeyringOnDisk starts a keyring whose key file contains key 1. Old keys expire after five
// minutes.
func newKeyringOnDisk(t *testing.T, disk *fakeDisk, members Members) *Keyring {
	t.Helper()
	disk.data.Store(string(encodeKeys((&keySet{}).withKey(key(t, 1)), time.Now())))
	r, err := New(Config{Label: "peer", Keys: [][]byte{key(t, 1).raw}, File: "gossip.key", FS: disk, Grace: 5 * time.Minute, Members: members})
	if err != nil {
		t.Fatal(err)
	}
	r.Start()
	t.Cleanup(r.Close)
	return r
}

// A temporary read error is not mistaken for a replaced file, so the write is retried.
func TestSaveIsRetriedAfterReadError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &fakeDisk{}
		r := newKeyringOnDisk(t, disk, fakeMembers{&fakeCluster{}, member("a")})
		disk.broken.Store(true)
		if _, err := r.runCommand(t.Context(), opRotate, key(t, 2), r.cfg.Grace); err != nil {
			t.Fatal(err)
		}
		disk.broken.Store(false)
		time.Sleep(2 * saveRetryInterval)
		if keys, err := parseKeys([]byte(disk.data.Load().(string))); err != nil || keys[0][0] != 2 {
			t.Errorf("saved keys = %v, %v, want key 2 as the primary", keys, err)
		}
	})
}

// When an old key expires, a key file that the operator has replaced is not overwritten.
func TestKeyExpiryDoesNotOverwriteFileReplacedByOperator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &fakeDisk{}
		r := newKeyringOnDisk(t, disk, fakeMembers{&fakeCluster{}, member("a")})
		if _, err := r.Rotate(t.Context(), key(t, 2).raw); err != nil {
			t.Fatal(err)
		}
		disk.data.Store("the operator's")
		time.Sleep(10 * time.Minute)
		if got := disk.data.Load(); got != "the operator's" || len(r.Keys()) != 1 {
			t.Errorf("after the expiry: %d keys, key file = %q, want 1 key and the operator's file", len(r.Keys()), got)
		}
	})
}

// losesAnswers drops every second frame that a member sends, starting with the first.
type losesAnswers struct {
	fakeMembers
	frames *atomic.Int64
}

func (l losesAnswers) SendStream(ctx context.Context, to Member, frame []byte, key *Key) error {
	if l.frames.Add(1)%2 == 1 {
		return nil
	}
	return l.fakeMembers.SendStream(ctx, to, frame, key)
}

// If the first response is lost, the response to the retry still reports the key file error.
func TestRetriedCommandStillReportsFileError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeCluster(t, "b", 1)
		disk := &fakeDisk{}
		disk.full.Store(true)
		p.rings["a"] = newKeyringOnDisk(t, disk, losesAnswers{fakeMembers{p, member("a")}, new(atomic.Int64)})
		for _, change := range []func(context.Context, []byte) (Report, error){p.rings["b"].Install, p.rings["b"].Rotate} {
			r, err := change(t.Context(), key(t, 2).raw)
			if err != nil || !strings.Contains(r.Members[0].Note, "no space left") {
				t.Errorf("outcome for member \"a\" = %+v, %v, want a note about the full disk", r.Members[0], err)
			}
		}
	})
}
