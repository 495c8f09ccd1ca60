package keys

import (
	"io/fs"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestKeyNotes(t *testing.T) {
	until := time.Date(2026, 11, 27, 8, 0, 0, 0, time.UTC)
	set := (&keySet{epoch: 1 << 51}).with(key(t, 1)).using(key(t, 2), until, true)
	data := encodeKeys(set, until.Add(-time.Hour))
	keys, err := parseKeys(data)
	if err != nil || len(keys) != 2 || keys[0][0] != 2 || keys[1][0] != 1 {
		t.Fatalf("%v, %v", keys, err)
	}
	ends, epoch := keyNotes(data)
	if len(ends) != 1 || !ends[key(t, 1).fingerprint].Equal(until) || epoch != 1<<51 {
		t.Errorf("got %v, %d", ends, epoch)
	}
	for _, s := range []string{"", "# until tomorrow", "# epoch", "# epoch -1", "# epoch 99999999999999999999", "x # until 2026-11-27T08:00:00Z", string(data[:50])} {
		if ends, epoch := keyNotes([]byte(s)); len(ends) != 0 || epoch != 0 {
			t.Errorf("%q: got %v, %d", s, ends, epoch)
		}
	}
}

// smallDisk is an FS of one file that may be full.
type smallDisk struct {
	full   atomic.Bool
	writes atomic.Int64
	data   atomic.Value // a string
}

func (d *smallDisk) ReadFile(string) ([]byte, error) {
	if s, ok := d.data.Load().(string); ok {
		return []byte(s), nil
	}
	return nil, fs.ErrNotExist
}

func (d *smallDisk) WriteFile(_ string, data []byte) error {
	d.writes.Add(1)
	if d.full.Load() {
		return syscall.ENOSPC
	}
	d.data.Store(string(data))
	return nil
}

func TestFullDiskIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &smallDisk{}
		disk.full.Store(true)
		r, err := New(Config{Keys: [][]byte{key(t, 1).raw}, File: "gossip.key", FS: disk, Grace: 5 * time.Minute, Members: guest{&party{}, member("a")}})
		if err != nil {
			t.Fatal(err)
		}
		r.Start()
		defer r.Close()
		if _, err := r.Rotate(t.Context(), key(t, 2).raw); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute) // the first key is gone, so nothing else wakes the process
		synctest.Wait()
		if r.Status().FileErr == nil || disk.writes.Load() > 25 {
			t.Errorf("error %v after %d writes", r.Status().FileErr, disk.writes.Load())
		}
		disk.full.Store(false)
		time.Sleep(saveAgain + time.Second)
		synctest.Wait()
		if keys, err := parseKeys([]byte(disk.data.Load().(string))); err != nil || len(keys) != 1 || keys[0][0] != 2 || r.Status().FileErr != nil {
			t.Errorf("keys %v, %v, status %v; want the second key in the file", keys, err, r.Status().FileErr)
		}
		before := disk.writes.Load()
		time.Sleep(time.Hour)
		synctest.Wait()
		if disk.writes.Load() != before {
			t.Errorf("%d writes of an unchanged file", disk.writes.Load()-before)
		}

		disk.full.Store(true)
		if _, err := r.Rotate(t.Context(), key(t, 3).raw); err != nil {
			t.Fatal(err)
		}
		disk.data.Store("the operator's")
		disk.full.Store(false)
		time.Sleep(2 * saveAgain)
		if disk.data.Load() != "the operator's" || r.Status().FileErr != nil {
			t.Errorf("a file that was replaced meanwhile is overwritten, or warned of: %v", r.Status().FileErr)
		}
	})
}
