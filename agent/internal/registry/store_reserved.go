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
	if f.path == "" {
		return nil, nil
	}
	data, err := f.fs.ReadFile(f.reservedPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var stored storedReservations
	if err := json.Unmarshal(data, &stored); err != nil {
		return nil, err
	}
	if stored.Schema != reservedSchema {
		return nil, fmt.Errorf("unknown schema %q", text.Clip(stored.Schema))
	}
	f.lastReserved = stored.Addrs
	return stored.Addrs, nil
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
