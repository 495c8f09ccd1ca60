package registry

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"

	"github.com/peerhq/peer/agent/internal/text"
)

// hostState.reservedIDs has a file of its own. In the state file it would need a new schema, and
// rolling back on a host with a drained instance would then lose all registrations and drains.
const (
	reservedFileName = "reserved-ids.json"
	reservedSchema   = "peer.reserved-ids/v1"
)

type storedReservations struct {
	Schema string            `json:"schema"`
	Addrs  map[string]string `json:"addrs,omitempty"` // by instance id; "" is the host's own address
}

func (f *stateFile) reservedPath() string {
	return filepath.Join(filepath.Dir(f.path), reservedFileName)
}

// readReserved returns the reserved ids, or nil if there is no file.
func (f *stateFile) readReserved() (map[string]string, error) {
	var stored storedReservations
	if err := f.readCompanion(f.reservedPath(), reservedSchema, &stored); err != nil {
		return nil, err
	}
	f.lastReserved = stored.Addrs
	return stored.Addrs, nil
}

// readCompanion decodes a file that belongs to the state file into stored, unless it is missing.
func (f *stateFile) readCompanion(path, schema string, stored any) error {
	if f.path == "" {
		return nil
	}
	data, err := f.fs.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var envelope struct{ Schema string }
	if err == nil {
		err = json.Unmarshal(data, &envelope)
	}
	if err != nil {
		return err
	}
	if envelope.Schema != schema {
		return fmt.Errorf("unknown schema %q", text.Clip(envelope.Schema))
	}
	return json.Unmarshal(data, stored)
}

// writeReserved stores the reserved ids if they have changed. It must run in the disk queue.
func (f *stateFile) writeReserved(addrs map[string]string) error {
	if maps.Equal(addrs, f.lastReserved) {
		return nil
	}
	data, _ := json.Marshal(storedReservations{reservedSchema, addrs}) // cannot fail: only strings
	err := f.writeFile(f.reservedPath(), data)
	if err == nil {
		f.lastReserved = addrs
	}
	return err
}
