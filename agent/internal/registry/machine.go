package registry

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/diskqueue"
	"github.com/peerhq/peer/internal/base/warning"
)

// machine.json records the machine on which the state file (the stored services, tags and drains)
// was created. If the member's name differs from the name in the state file, the host was either
// renamed or cloned from another host's disk. The same fingerprint means renamed; a different one
// means cloned. machine.json is a separate file so that the format of the state file stays
// unchanged.
const (
	machineFileName = "machine.json"
	schemaMachine   = "peer.machine/v1"
)

// machineRecord is the content of machine.json.
type machineRecord struct {
	Schema      string `json:"schema"`
	Fingerprint string `json:"fingerprint"`
}

// localFingerprint returns the fingerprint of this machine combined with the path dataDir.
func localFingerprint(dataDir string) string {
	dir, _ := filepath.Abs(dataDir)
	return fingerprint(os.DirFS("/"), dir)
}

// fingerprint returns a hash of identifiers that survive a reboot but differ on a
// cloned machine, or "" if root contains none. Images often keep /etc/machine-id, so
// the MAC addresses of network cards are included. Addresses of bridges and tunnels are
// unstable, and are used only if there is no card, as in a container. dataDir
// distinguishes several agents on one machine.
func fingerprint(root fs.FS, dataDir string) string {
	read := func(name string) string {
		data, _ := fs.ReadFile(root, name)
		return strings.TrimSpace(string(data))
	}
	var cards, virtual []string
	interfaces, _ := fs.Glob(root, "sys/class/net/*")
	for _, dir := range interfaces {
		addr := read(path.Join(dir, "address"))
		if strings.Trim(addr, "0:") == "" {
			continue
		}
		if _, err := fs.Stat(root, path.Join(dir, "device")); err == nil {
			cards = append(cards, addr)
		} else {
			virtual = append(virtual, addr)
		}
	}
	id := read("etc/machine-id")
	if len(cards) == 0 && id != "" { // only with a machine id: Docker reuses MAC addresses across hosts
		cards = virtual
	}
	if len(cards) == 0 {
		return ""
	}
	slices.Sort(cards)
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s %q %q %q", schemaMachine, id, cards, dataDir)))
}

// copiedError means that the state file was written under another name on another machine.
type copiedError struct{ original string }

func (e copiedError) Error() string { return "was copied from the host of the member " + e.original }

// warning describes the copied file, which has been renamed to aside.
func (e copiedError) warning(aside string) api.Warning {
	return api.Warning{
		Code: warning.ServicesCopied,
		Text: fmt.Sprintf("the data dir was copied from %s, so its services, tags and drains are ignored and kept in %s", e.original, aside),
		Fix: fmt.Sprintf("nothing to do on a new host; if this is the same host under a new name, and no other host is called %s, "+
			"set \"name: %[1]s\" and restart the agent to get them back (see `peer help outages`)", e.original),
	}
}

// onAnotherMachine reports whether the state file is known to come from another machine.
func (f *stateFile) onAnotherMachine() bool {
	recorded := f.recordedMachine()
	return recorded != "" && f.machineFingerprint != "" && recorded != f.machineFingerprint
}

func (f *stateFile) machinePath() string { return filepath.Join(filepath.Dir(f.path), machineFileName) }

// recordedMachine returns the stored fingerprint, or "".
func (f *stateFile) recordedMachine() string {
	var m machineRecord
	data, err := f.fs.ReadFile(f.machinePath())
	if err != nil || json.Unmarshal(data, &m) != nil || m.Schema != schemaMachine {
		return ""
	}
	return m.Fingerprint
}

// recordMachine stores this machine's fingerprint. It does not overwrite a stored fingerprint if a
// state file was loaded too. A clone may first boot under the original host's name, and so load
// the original's state file. When the clone is renamed later, the original's fingerprint must
// still be there to show that the file is not the clone's own.
func (f *stateFile) recordMachine() error {
	if f.path == "" || f.machineFingerprint == "" || f.unusable {
		return nil
	}
	recorded := f.recordedMachine()
	inherited := recorded != "" && f.lastContent != nil
	if inherited || recorded == f.machineFingerprint {
		return nil
	}
	data, _ := json.Marshal(machineRecord{schemaMachine, f.machineFingerprint}) // cannot fail: only strings
	return f.disk.Do(diskqueue.Timeout, func() error { return f.fs.WriteFile(f.machinePath(), data) })
}
