package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/seeds"
)

func sample() Contents {
	return Contents{
		Self: 0x0123456789abcdef,
		Prev: 0x0123456789abcdee,
		Addr: netip.MustParseAddrPort("10.0.0.2:7946"),
		Host: Host{Name: "d", Machine: "9f86d081"},
		Peers: []Peer{
			{Name: "a", Instance: 0x0123456789abcde0, Addr: netip.MustParseAddrPort("10.0.0.1:7946"), State: "alive"},
			{Name: "b.example", Instance: 0x0123456789abcde1, Addr: netip.MustParseAddrPort("[2001:db8::1]:7947"), State: "failed", Absent: time.Hour},
			{Name: "b.example", Instance: 0x0123456789abcde2, Addr: netip.MustParseAddrPort("[fe80::1%eth0]:7947"), State: "left", Absent: 70 * time.Hour},
			{Name: "c", Instance: 0x0123456789abcde3, Addr: netip.MustParseAddrPort("10.0.0.3:1"), State: "suspect"},
		},
	}
}

func mustOpen(t testing.TB, fsys FS, dir string) (*Dir, Contents, string) {
	t.Helper()
	d, err := Open(fsys, dir)
	if err != nil {
		t.Fatalf("opening the data directory %s failed: %v", dir, err)
	}
	c, warning, fix := d.Load()
	if warning != "" {
		warning += ": " + fix
	}
	return d, c, warning
}

// mustHold checks that dir loads as want, without a warning.
func mustHold(t testing.TB, dir string, want Contents) {
	t.Helper()
	_, got, warning := mustOpen(t, Disk(), dir)
	if warning != "" {
		t.Errorf("Load warned %q, want no warning", warning)
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("Load():\n got %+v\nwant %+v", got, want)
	}
}

func TestDirLoadsSavedContents(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "dir")
	s, r, warning := mustOpen(t, Disk(), dir)
	if warning != "" || r.Self != 0 || len(r.Peers) != 0 {
		t.Fatalf("first Load() = %+v, %q, want no contents and no warning", r, warning)
	}
	want := sample()
	if err := s.Save(want); err != nil {
		t.Fatal(err)
	}
	mustHold(t, dir, want)

	// The order of the peers and fractions of a second do not affect what is loaded.
	shuffled := sample()
	p := shuffled.Peers
	p[0], p[1], p[2], p[3] = p[2], p[3], p[1], p[0]
	for i := range p {
		p[i].Absent += time.Millisecond
	}
	if err := s.Save(shuffled); err != nil {
		t.Fatal(err)
	}
	mustHold(t, dir, want)
}

func TestEmptyPathDisablesPersistence(t *testing.T) {
	s, r, warning := mustOpen(t, faultyFS{}, "") // the embedded FS is nil, so any use would panic
	if err := s.Save(sample()); err != nil || warning != "" || len(r.Peers) != 0 {
		t.Errorf("Save() = %v, Load warning = %q, contents = %+v, want all empty", err, warning, r)
	}
}

func TestOpenRejectsAFileAsDirectory(t *testing.T) {
	file := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{file, filepath.Join(file, "below")} {
		_, err := Open(Disk(), dir)
		if err == nil || !strings.Contains(err.Error(), "choose a directory") {
			t.Errorf("Open(%s) = %v, want an error that names the fix", dir, err)
		}
	}
}

func TestEncodeWritesOneLinePerPeer(t *testing.T) {
	data, err := encode(sample())
	if err != nil {
		t.Fatal(err)
	}
	const line = `      {"name":"a","instance":"0123456789abcde0","addr":"10.0.0.1:7946","state":"alive"},`
	if !strings.Contains(string(data), "\n"+line+"\n") {
		t.Errorf("the encoded file has no line for peer \"a\":\n%s", data)
	}
	// Whitespace does not affect decoding.
	flat := bytes.ReplaceAll(bytes.ReplaceAll(data, []byte("\n"), nil), []byte("  "), nil)
	if got, _, err := decode(flat); err != nil || !reflect.DeepEqual(got, sample()) {
		t.Errorf("decode without whitespace = %+v, %v, want the sample contents", got, err)
	}
}

func TestDecodeDetectsTruncationAndBitFlips(t *testing.T) {
	data, err := encode(sample())
	if err != nil {
		t.Fatal(err)
	}
	want := sample()
	for n := range len(data) - 2 { // the final newline is optional
		if _, _, err := decode(data[:n]); err == nil {
			t.Errorf("decode accepted a file truncated to %d of %d bytes, want an error", n, len(data))
		}
	}
	harmless := 0
	for i := range len(data) * 8 {
		bad := bytes.Clone(data)
		bad[i/8] ^= 1 << (i % 8)
		got, skipped, err := decode(bad)
		if err != nil {
			continue
		}
		harmless++ // the flip changed only whitespace or the case of an outer key
		if skipped != 0 || !reflect.DeepEqual(got, want) {
			t.Errorf("bit %d of byte %d flipped (%q): decode returned different contents, want an error", i%8, i/8, data[i/8])
		}
	}
	if harmless > len(data) {
		t.Errorf("decode accepted %d of %d bit flips, want at most an eighth", harmless, len(data)*8)
	}
}

func TestDirSetsABadFileAside(t *testing.T) {
	good, err := encode(sample())
	if err != nil {
		t.Fatal(err)
	}
	tests := []struct{ name, content, reason, fix string }{
		{"empty", "", "is damaged", "delete that file"},
		{"truncated", string(good[:len(good)/2]), "is damaged", "delete that file"},
		{"edited", strings.Replace(string(good), "10.0.0.1", "10.0.0.9", 1), "checksum", "delete that file"},
		{"no version", strings.Replace(string(good), `"version": 4`, `"version": 0`, 1), "no version", "delete that file"},
		{"version edited", strings.Replace(string(good), `"version": 4`, `"version": 7`, 1), "checksum", "delete that file"},
		{"huge", strings.Repeat(" ", maxFileBytes) + string(good), "is damaged", "delete that file"},
		{"other", `[1,2,3]`, "is damaged", "delete that file"},
		{"zeroes", strings.Repeat("\x00", 4096), "is damaged", "delete that file"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, fileName)
			if err := os.WriteFile(path, []byte(tt.content), 0o600); err != nil {
				t.Fatal(err)
			}
			s, r, warning := mustOpen(t, Disk(), dir)
			if r.Self != 0 || len(r.Peers) != 0 {
				t.Errorf("Load(damaged file) = %+v, want no contents", r)
			}
			for _, want := range []string{path + " ", tt.reason, path + ".bad", tt.fix, "until this peer restarts"} {
				if !strings.Contains(warning, want) {
					t.Errorf("warning = %q, want it to contain %q", warning, want)
				}
			}
			if kept, err := os.ReadFile(path + ".bad"); err != nil || string(kept) != tt.content {
				t.Errorf("the .bad file has %d bytes (error %v), want the original %d unchanged", len(kept), err, len(tt.content))
			}
			if err := s.Save(sample()); err != nil {
				t.Fatal(err)
			}
			mustHold(t, dir, sample())
		})
	}
}

func TestDirKeepsTheNewestBadFiles(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, fileName)
	for i := range 5 {
		if err := os.WriteFile(path, fmt.Appendf(nil, "bad %d", i), 0o600); err != nil {
			t.Fatal(err)
		}
		mustOpen(t, Disk(), dir)
	}
	for name, want := range map[string]string{".bad": "bad 4", ".bad.1": "bad 3", ".bad.2": "bad 2"} {
		if got, err := os.ReadFile(path + name); err != nil || string(got) != want {
			t.Errorf("backup file %s contains %q (read error %v), want %q", name, got, err, want)
		}
	}
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 3 {
		t.Errorf("the data directory has %d files (ReadDir error %v), want 3 backups; files: %v", len(entries), err, entries)
	}
}

func TestDirSkipsInvalidEntries(t *testing.T) {
	good := `{"name":"ok","instance":"0123456789abcde0","addr":"10.0.0.1:7946","state":"from the future","absent":7}`
	bad := []string{
		`{"name":"a#b","instance":"0123456789abcde0","addr":"10.0.0.1:7946","state":"alive"}`,
		`{"name":"a","instance":"0000000000000000","addr":"10.0.0.1:7946","state":"alive"}`,
		`{"name":"a","instance":"xyz","addr":"10.0.0.1:7946","state":"alive"}`,
		`{"name":"a","instance":"0123456789abcde0","addr":"10.0.0.1:0","state":"alive"}`,
		`{"name":"a","instance":"0123456789abcde0","addr":"0.0.0.0:7946","state":"alive"}`,
		`{"name":"a","instance":"0123456789abcde0","addr":"224.0.0.1:7946","state":"alive"}`,
		`{"name":"a","instance":"0123456789abcde0","addr":"[fe80::1%\u001b[31m]:7946","state":"alive"}`,
		`{"name":"a","instance":"0123456789abcde0","addr":"somewhere:7946","state":"alive"}`,
		`{"name":"a","instance":"0123456789abcde0","addr":"10.0.0.1:7946","absent":-1}`,
		`{"name":"a","instance":"0123456789abcde0","addr":"10.0.0.1:7946","absent":9223372036854775807}`,
		`{"name":"a","instance":"0123456789abcde0","addr":"10.0.0.1:7946","absent":{"unit":"weeks"}}`,
		`{}`, `[]`, `7`,
	}
	payload := `{"peers":[` + strings.Join(append(bad, good), ",") + `]}`
	sum, err := checksum(2, []byte(payload))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	path := filepath.Join(dir, fileName)
	if err := os.WriteFile(path, fmt.Appendf(nil, `{"version":2,"checksum":%q,"payload":%s}`, sum, payload), 0o600); err != nil {
		t.Fatal(err)
	}
	_, r, warning := mustOpen(t, Disk(), dir)
	if len(r.Peers) != 1 || r.Peers[0].Name != "ok" || r.Peers[0].State != "from the future" || r.Peers[0].Absent != 7*time.Second {
		t.Errorf("loaded peers = %+v, want only the valid entry, unchanged", r.Peers)
	}
	if want := fmt.Sprintf("%d entries", len(bad)); !strings.Contains(warning, want) {
		t.Errorf("warning = %q, want it to contain %q", warning, want)
	}
}

// faultyFS wraps a real file system and injects errors.
type faultyFS struct {
	FS
	read, write, rename, mkdir error
}

func (f faultyFS) ReadFile(name string) ([]byte, error) {
	if f.read != nil {
		return nil, &fs.PathError{Op: "read", Path: name, Err: f.read}
	}
	return f.FS.ReadFile(name)
}

func (f faultyFS) WriteFile(name string, data []byte) error {
	if f.write != nil {
		return &fs.PathError{Op: "write", Path: name, Err: f.write}
	}
	return f.FS.WriteFile(name, data)
}

func (f faultyFS) Rename(old, new string) error {
	if f.rename != nil {
		return &os.LinkError{Op: "rename", Old: old, New: new, Err: f.rename}
	}
	return f.FS.Rename(old, new)
}

func (f faultyFS) MkdirAll(dir string) error {
	if f.mkdir != nil {
		return &fs.PathError{Op: "mkdir", Path: dir, Err: f.mkdir}
	}
	return f.FS.MkdirAll(dir)
}

func TestFailedSaveKeepsOldContents(t *testing.T) {
	tests := []struct {
		name  string
		fault faultyFS
		fix   string
	}{
		{"disk full", faultyFS{write: syscall.ENOSPC}, "free space"},
		{"over quota", faultyFS{write: syscall.EDQUOT}, "free space"},
		{"read-only", faultyFS{write: syscall.EROFS, rename: syscall.EROFS}, "Config.DataDir"},
		{"not ours", faultyFS{write: syscall.EACCES, rename: syscall.EACCES}, "Config.DataDir"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			s, _, _ := mustOpen(t, Disk(), dir)
			if err := s.Save(sample()); err != nil {
				t.Fatal(err)
			}
			tt.fault.FS = Disk()
			s, r, warning := mustOpen(t, tt.fault, dir)
			if !reflect.DeepEqual(r, sample()) || warning != "" {
				t.Errorf("Load() = %+v, %q, want the saved contents and no warning", r, warning)
			}
			err := s.Save(Contents{})
			if want := fmt.Sprintf("write %s: %v", filepath.Join(dir, "members.json"), tt.fault.write); !errors.Is(err, tt.fault.write) || err.Error() != want {
				t.Errorf("Save() with a failing write = %v, want the error %s", err, want)
			}
			if fix := FixHint(err); !strings.Contains(fix, tt.fix) {
				t.Errorf("FixHint() = %q, want it to contain %q", fix, tt.fix)
			}
			mustHold(t, dir, sample())
		})
	}
}

func TestSaveRetriesCreatingTheDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "later")
	f := &faultyFS{FS: Disk(), mkdir: syscall.EROFS}
	s, _, warning := mustOpen(t, f, dir)
	if warning != "" {
		t.Errorf("Load warned %q, want no warning", warning)
	}
	if err := s.Save(sample()); !errors.Is(err, syscall.EROFS) {
		t.Errorf("Save() on a read-only file system = %v, want EROFS", err)
	}
	f.mkdir = nil // the disk becomes writable
	if err := s.Save(sample()); err != nil {
		t.Fatal(err)
	}
	mustHold(t, dir, sample())
}

func TestDirNeverOverwritesABadFileItCannotSetAside(t *testing.T) {
	for _, tt := range []struct {
		name  string
		fault *faultyFS
	}{
		{"damaged", &faultyFS{FS: Disk(), rename: syscall.EIO}},
		{"unreadable", &faultyFS{FS: Disk(), read: syscall.EIO, rename: syscall.EIO}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, fileName)
			if err := os.WriteFile(path, []byte("precious"), 0o600); err != nil {
				t.Fatal(err)
			}
			s, _, warning := mustOpen(t, tt.fault, dir)
			if !strings.Contains(warning, "move it away") {
				t.Errorf("warning = %q, want advice to move the file away", warning)
			}
			if err := s.Save(sample()); !errors.Is(err, syscall.EIO) {
				t.Errorf("Save() while the damaged file cannot be moved aside = %v, want EIO", err)
			}
			if got, err := os.ReadFile(path); err != nil || string(got) != "precious" {
				t.Fatalf("the bad file holds %q, %v, want it unchanged", got, err)
			}
			tt.fault.rename = nil
			tt.fault.read = nil
			if err := s.Save(sample()); err != nil {
				t.Fatal(err)
			}
			if got, err := os.ReadFile(path + ".bad"); err != nil || string(got) != "precious" {
				t.Errorf("the .bad file holds %q, %v, want the original contents", got, err)
			}
			mustHold(t, dir, sample())
		})
	}
}

func TestDirSavesFromManyGoroutines(t *testing.T) {
	dir := t.TempDir()
	s, _, _ := mustOpen(t, Disk(), dir)
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 5 {
				if err := s.Save(sample()); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	mustHold(t, dir, sample())
}

func FuzzDecode(f *testing.F) {
	data, err := encode(sample())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data)
	f.Add([]byte(`{"version":1,"checksum":"xxh64:0","payload":{"self":"","peers":[{}]}}`))
	f.Add([]byte(`{"version":99}`))
	f.Add([]byte(`{"peers":[{"name":"a","instance":"0123456789abcde0","addr":"10.0.0.1:7946","absent":1e99}]}`))
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, data []byte) {
		check := func(data []byte) {
			r, _, err := decode(data)
			if err != nil {
				return
			}
			if len(r.Peers) > MaxPeers {
				t.Fatalf("decode returned %d peers, want at most MaxPeers", len(r.Peers))
			}
			again, err := encode(r)
			if err != nil {
				t.Fatalf("encode(decoded contents) = %v, want nil", err)
			}
			second, skipped, err := decode(again)
			if err != nil || skipped != 0 || len(second.Peers) != len(LimitPeers(r.Peers)) || second.Self != r.Self {
				t.Fatalf("round trip: %d peers skipped, error %v, want the same contents", skipped, err)
			}
		}
		check(data)
		// Add a valid checksum, so that the input reaches the payload decoder.
		if sum, err := checksum(formatVersion, data); err == nil {
			check(fmt.Appendf(nil, `{"version":%d,"checksum":%q,"payload":%s}`, formatVersion, sum, data))
		}
	})
}

func BenchmarkEncode(b *testing.B) {
	r := sample()
	p := r.Peers[0]
	for i := range 1000 {
		p.Name = fmt.Sprintf("node-%d", i)
		r.Peers = append(r.Peers, p)
	}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := encode(r); err != nil {
			b.Fatal(err)
		}
	}
}
