package e2e

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/memfs"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/testcluster"
)

func contains(s, part string) bool { return strings.Contains(strings.ToLower(s), part) }

// hasWarning reports whether any warning of n's status has this text.
func hasWarning(w *World, n *Node, text string) bool {
	w.Helper()
	s := w.Status(n)
	for _, warning := range s.Warnings {
		if contains(warning.Text, text) && warning.Fix != "" {
			return true
		}
	}
	return false
}

func TestAgentWarnsWhileItsDiskFails(t *testing.T) {
	for _, fault := range []syscall.Errno{syscall.ENOSPC, syscall.EROFS} {
		t.Run(fault.Error(), func(t *testing.T) {
			runInWorlds(t, func(w *World) {
				disk := new(memfs.FS)
				nodes := w.StartMany(2)
				n := w.Start(Spec{Name: "full", Join: []string{nodes[0].Addr()}, FS: disk})
				nodes = append(nodes, n)
				w.Whole(nodes, 3*time.Second)
				w.Sleep(30 * time.Second)
				disk.Fail(fault)
				late := w.Start(Spec{Name: "late", Join: []string{nodes[0].Addr()}})
				nodes = append(nodes, late)
				w.Whole(nodes, 3*time.Second)
				w.Eventually(2*time.Minute, "the agent warns that it cannot write", func() error {
					if !hasWarning(w, n, fault.Error()) {
						return errString("no warning")
					}
					return nil
				})
				w.Rotation(n, nodes)

				disk.Fail(nil)
				nodes = append(nodes, w.Start(Spec{Name: "later", Join: []string{nodes[0].Addr()}}))
				w.Eventually(2*time.Minute, "the warning clears once the disk is fixed", func() error {
					if hasWarning(w, n, fault.Error()) {
						return fmt.Errorf("it says %+v", w.Status(n).Warnings)
					}
					return nil
				})

				// The agent also starts on the failing disk, and still remembers the other members.
				disk.Fail(fault)
				n.Kill()
				n.Restart(func(s *Spec) { s.Join = nil })
				w.Whole(nodes, 5*time.Second)
				if !hasWarning(w, n, fault.Error()) {
					w.Errorf("warnings after starting on a failing disk = %+v, want the disk's error", w.Status(n).Warnings)
				}
			}, virtual)
		})
	}
}

// smallDisk returns an empty file system of that size.
func smallDisk(w *World, size string) string {
	dir := w.TempDir()
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size="+size, "tmpfs", dir).CombinedOutput(); err != nil {
		testenv.Unavailable(w.TB, "netns", "a file system of its own needs root: "+string(out))
	}
	w.Cleanup(func() {
		if out, err := exec.Command("umount", "--lazy", dir).CombinedOutput(); err != nil {
			w.Errorf("umount failed: %s", out)
		}
	})
	return dir
}

// An agent that starts on a real, broken file system still joins, and warns about the fault.
func TestAgentJoinsAndWarnsOnABrokenDisk(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(2)
		for i, tt := range []struct{ fault, want string }{
			{"! cat /dev/zero >full", "no space left"},
			{"mount -o remount,bind,ro .", "read-only"},
			{"truncate -s 40 members.json", "members.json"},
			{"sed -i s/p0/q0/ members.json", "members.json"}, // flips one bit
		} {
			dir := smallDisk(w, "64k")
			n := w.Start(Spec{Name: fmt.Sprint("broken", i), Join: []string{nodes[0].Addr()}, DataDir: dir})
			nodes = append(nodes, n)
			w.Whole(nodes, 3*time.Second)
			n.Stop()
			if out, err := exec.Command("sh", "-c", `cd "$0" && `+tt.fault, dir).CombinedOutput(); err != nil {
				w.Fatalf("injecting the disk fault with %s failed: %v: %s", tt.fault, err, out)
			}
			n.Restart(nil)
			w.Whole(nodes, 3*time.Second)
			w.Eventually(5*time.Second, "after "+tt.fault+" it says "+tt.want, func() error {
				if !hasWarning(w, n, tt.want) {
					return fmt.Errorf("it says %+v", w.Status(n).Warnings)
				}
				return nil
			})
			w.Rotation(n, nodes)
		}
	}, map[string]world{"loopback": testcluster.Loopback, "namespaces": testcluster.Namespaces})
}

// The member list is saved within two seconds, even on a slow disk. After a crash and a move to a
// new address, the peer rejoins without a seed.
func TestMemberListIsSavedOnASlowDisk(t *testing.T) {
	runInWorlds(t, func(w *World) {
		disk := new(memfs.FS)
		disk.Delay(200 * ms)
		nodes := w.StartMany(3)
		n := w.Start(Spec{Name: "slow", Join: []string{nodes[0].Addr()}, FS: disk})
		nodes = append(nodes, n)
		w.Whole(nodes, time.Second)
		w.Sleep(2 * time.Second)
		for _, n := range nodes {
			n.Kill()
		}
		n.Move()
		for _, n := range nodes {
			n.Restart(func(s *Spec) { s.Join = nil })
		}
		w.Whole(nodes, 2*time.Second)
	}, virtual)
}

type errString string

func (e errString) Error() string { return string(e) }

func TestCorruptSnapshotIsSetAside(t *testing.T) {
	spoils := map[string]func([]byte) []byte{
		"truncated":   func(b []byte) []byte { return b[:len(b)/2] },
		"bit flipped": func(b []byte) []byte { b[len(b)/2] ^= 0x10; return b },
		"empty":       func([]byte) []byte { return nil },
		"garbage":     func([]byte) []byte { return []byte(strings.Repeat("\x00\xff", 5000)) },
	}
	for name, spoil := range spoils {
		t.Run(name, func(t *testing.T) {
			runInWorlds(t, func(w *World) {
				disk := new(memfs.FS)
				nodes := w.StartMany(2)
				n := w.Start(Spec{Name: "spoiled", Join: []string{nodes[0].Addr()}, FS: disk})
				nodes = append(nodes, n)
				w.Whole(nodes, 3*time.Second)
				w.Sleep(30 * time.Second)
				n.Kill()
				before := disk.Files()
				if len(before) == 0 {
					w.Fatal("nothing was written to the data dir")
				}
				for _, f := range before {
					disk.Spoil(f, spoil)
				}
				n.Restart(nil)
				w.Whole(nodes, 5*time.Second)
				if s := w.Status(n); len(s.Warnings) < 2 { // one warning is always about encryption
					w.Errorf("warnings = %+v, want one about the corrupt data directory", s.Warnings)
				}
				if after := disk.Files(); len(after) <= len(before) {
					w.Errorf("the bad file was not kept aside: %v", after)
				}
			}, virtual)
		})
	}
}

// keyFile returns a file with a gossip key that consists of fill.
func keyFile(w *World, fill rune) string {
	path := filepath.Join(w.TempDir(), "key")
	key := base64.StdEncoding.EncodeToString([]byte(strings.Repeat(string(fill), 32)))
	if err := os.WriteFile(path, []byte(key+"\n"), 0o600); err != nil {
		w.Fatal(err)
	}
	return path
}

func TestJoinNeedsTheRightGossipKey(t *testing.T) {
	runInWorlds(t, func(w *World) {
		right := keyFile(w, 'a')
		wrong := keyFile(w, 'b')
		nodes := []*Node{w.Start(Spec{Name: "p0", KeyFile: right})}
		nodes = append(nodes, w.Start(Spec{Name: "p1", KeyFile: right, Join: []string{nodes[0].Addr()}}))
		w.Whole(nodes, 3*time.Second)
		for _, n := range nodes {
			if s := w.Status(n); !s.Cluster.Encrypted || s.Cluster.KeyFingerprint == "" {
				w.Errorf("%s: encrypted %v, fingerprint %q, want encryption and a fingerprint", n.Name, s.Cluster.Encrypted, s.Cluster.KeyFingerprint)
			}
		}
		start := time.Now()
		foreign := w.Start(Spec{Name: "label", Join: []string{nodes[0].Addr()}, KeyFile: right, Cluster: "other"})
		strangers := []struct {
			n    *Node
			want []string // the error must contain one of these
		}{
			{w.Start(Spec{Name: "wrong", KeyFile: wrong, Join: []string{nodes[0].Addr()}}), []string{"key"}},
			{w.Start(Spec{Name: "none", Join: []string{nodes[0].Addr()}}), []string{"key", "encrypt"}},
		}
		for _, s := range strangers {
			w.Eventually(20*time.Second, "the joiner says what is wrong: "+strings.Join(s.want, " or "), func() error {
				said := w.Status(s.n).Cluster.Seeds[0].LastError
				if !slices.ContainsFunc(s.want, func(want string) bool { return contains(said, want) }) {
					return errString(s.n.Name + " says " + said)
				}
				return nil
			})
			w.Logf("%s: %s", s.n.Name, w.Status(s.n).Cluster.Seeds[0].LastError)
		}
		w.Eventually(20*time.Second, "a member of another cluster is rejected", func() error {
			if s := w.Status(foreign).Cluster; s.Alive != 1 || s.Seeds[0].LastError == "" {
				return fmt.Errorf("it sees %d, %+v", s.Alive, s.Seeds)
			}
			return nil
		})
		w.Logf("another label: %s", w.Status(foreign).Cluster.Seeds[0].LastError)
		w.Sleep(10 * time.Second)
		w.Whole(nodes, 0)
		w.Unharmed(start)
		for _, n := range nodes {
			if lines := strings.Count(n.Log(), "\n"); lines > 60 {
				w.Errorf("rejected joiners made %s log %d lines, want at most 60", n.Name, lines)
			}
		}
	}, realInCI(allWorlds))
}

func TestStatusWarnsWhileAWriteIsStuck(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		disk := new(memfs.FS)
		n := w.Start(Spec{Name: "p0", FS: disk})
		expectWarning := func(when string, want bool) {
			s, err := n.Client().Status(w.Context())
			got := slices.ContainsFunc(s.Warnings, func(w api.Warning) bool { return w.Code == "data_dir" })
			if err != nil || got != want {
				w.Errorf("%s: warnings = %v, %v; want one about data_dir = %v", when, s.Warnings, err, want)
			}
		}
		w.Sleep(time.Minute)
		disk.Delay(8 * time.Second)
		expectWarning("before any write", false)
		if err := n.Client().Register(w.Context(), "web", api.Registration{Port: 80}); err == nil {
			w.Error("Register succeeded, want a timeout")
		}
		disk.Delay(0)
		expectWarning("during the write", true)
		w.Sleep(6 * time.Second)
		expectWarning("after the write", false)
	})
}
