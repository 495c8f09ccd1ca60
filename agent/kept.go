package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

// keptFile is the file in the data dir with the services, tags and drains that were
// registered or set while the agent runs.
type keptFile struct {
	fs       cluster.FS
	path     string // empty: nothing is stored
	node     string // the name of this peer
	unusable bool   // it could not be read, and was not moved away yet
	disk     diskQueue
}

const (
	keptName      = "services.json"
	schemaKept    = "peer.kept-services/v1"
	maxKept       = 1 << 20     // bytes
	maxRegistered = maxKept / 2 // of these for registrations
)

// keptServices is the content of the file.
type keptServices struct {
	Schema   string        `json:"schema"`
	Node     string        `json:"node,omitempty"` // whose it is; earlier versions did not write it
	Services []keptService `json:"services"`
	overrides
}

type keptService struct {
	Name  string `json:"name"`
	Owner *int   `json:"owner_uid,omitempty"`
	api.Registration
}

// migrate corrects an address that release f41f255 accepted, and that would now cost the
// registration. It returns what it has changed, or "".
func (k *keptService) migrate(alone bool) string {
	if ip, _ := netip.ParseAddr(k.Addr); ip.Unmap().IsUnspecified() {
		k.Addr = ""
		return "it is announced at this host's own address"
	}
	if isLoopback(strings.TrimSuffix(k.Addr, ".")) && !k.Local && !alone {
		k.Local = true
		return "it is announced on this host only"
	}
	return ""
}

var errNotKept = errors.New("cannot write to the data dir")

// read returns the content of the file, which is empty if there is no file.
func (f *keptFile) read() (keptServices, error) {
	if f.path == "" {
		return keptServices{}, nil
	}
	data, err := f.fs.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return keptServices{}, nil
	}
	var kept keptServices
	if err == nil {
		kept, err = decodeKept(data)
	}
	if err == nil && kept.Node != "" && kept.Node != f.node { // the data dir was copied from another host
		kept, err = keptServices{}, fmt.Errorf("belongs to the peer %s, and this one is called %s", clip(kept.Node), clip(f.node))
	}
	f.unusable = err != nil
	return kept, err
}

func (k keptServices) encode() ([]byte, error) {
	data, err := json.MarshalIndent(k, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("encode registrations: %w", err)
	}
	return append(data, '\n'), nil
}

// room returns an error if the registrations leave no room in the file for tags and drains.
func (k keptServices) room() error {
	data, err := k.encode()
	if err == nil && len(data) > maxRegistered {
		err = fmt.Errorf("all registrations of this host would take %d bytes, and %d fit: use fewer or shorter checks", len(data), maxRegistered)
	}
	return err
}

func decodeKept(data []byte) (keptServices, error) {
	if len(data) > maxKept {
		return keptServices{}, fmt.Errorf("has %d bytes, more than an agent writes", len(data))
	}
	var kept struct {
		keptServices
		Draining []string `json:"draining"` // the drained services of the configuration, as release f41f255 stores them
	}
	if err := json.NewDecoder(bytes.NewReader(data)).Decode(&kept); err != nil {
		return keptServices{}, fmt.Errorf("is damaged: %w", err)
	}
	if kept.Schema != schemaKept {
		return keptServices{}, fmt.Errorf("has the schema %q, but this agent reads %s", clip(kept.Schema), schemaKept)
	}
	for _, name := range kept.Draining {
		kept.ByName = with(kept.ByName, name, "")
	}
	return kept.keptServices, nil
}

// setAside renames an unusable file, and returns its new name.
func (f *keptFile) setAside() (string, error) {
	aside := f.path + ".unused"
	err := f.fs.Rename(f.path, aside)
	f.unusable = err != nil
	return aside, err
}

// write writes the file, unless it has the same content already. Its error is errNotKept.
// After errDiskHangs the content may still arrive, and until then each write fails soon.
func (f *keptFile) write(kept keptServices) error {
	if f.path == "" {
		return nil
	}
	err := f.disk.do(diskPatience, func() error { return f.store(kept) })
	if errors.Is(err, errDiskHangs) {
		return fmt.Errorf("%w: %w", errNotKept, err)
	}
	return err
}

// store is write without a limit of time.
func (f *keptFile) store(kept keptServices) error {
	kept.Node = f.node
	data, err := kept.encode()
	if err != nil {
		return err
	}
	if old, err := f.fs.ReadFile(f.path); err == nil && bytes.Equal(old, data) {
		return nil
	}
	if f.unusable {
		if _, err := f.setAside(); err != nil {
			return fmt.Errorf("%w: the unusable file %s cannot be renamed", errNotKept, f.path)
		}
	}
	err = f.fs.WriteFile(f.path, data)
	if errors.Is(err, fs.ErrNotExist) {
		if err = f.fs.MkdirAll(filepath.Dir(f.path)); err == nil {
			err = f.fs.WriteFile(f.path, data)
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errNotKept, err)
	}
	return nil
}
