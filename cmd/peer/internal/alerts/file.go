package alerts

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"github.com/peerhq/peer/agent/api"
)

const fileSchema = "peer.alerts/v1"

// A hostLog is what one host remembers for one recipient.
type hostLog struct {
	Schema string          `json:"schema"`
	Node   string          `json:"node,omitempty"`   // the name of its agent
	LogID  string          `json:"log_id,omitempty"` // of the shared log that it last saw
	Open   []api.ToldAlert `json:"open,omitempty"`
}

// seen returns h with what l has shown of the agent and of the shared log.
func (h hostLog) seen(l look) hostLog {
	h.Node = l.Node
	if l.log != nil && l.log.ID != "" && !l.isLossUntold() {
		h.LogID = l.log.ID
	}
	return h
}

// A File stores a host's log. One that is missing or damaged counts as empty, which at worst repeats a message.
type File struct {
	Path string // if empty, nothing is stored
	// Warn is called if a problem that was told cannot be stored.
	Warn func(error)
}

func (f *File) read() (h hostLog) {
	data, _ := os.ReadFile(f.Path)
	if json.Unmarshal(data, &h) != nil || h.Schema != fileSchema {
		return hostLog{Schema: fileSchema}
	}
	return h
}

// update stores what next returns, even with an error. Other calls on this host wait meanwhile, because the call of one
// minute may last into the next.
func (f *File) update(next func() (hostLog, error)) error {
	lock, lockErr := f.lock()
	if lockErr == nil {
		defer lock.Close()
	}
	before, _ := json.Marshal(f.read())
	h, err := next()
	after, _ := json.Marshal(h)
	writeErr := lockErr
	if writeErr == nil && !bytes.Equal(before, after) {
		writeErr = os.WriteFile(f.Path+".new", after, 0o600)
		if writeErr == nil {
			writeErr = os.Rename(f.Path+".new", f.Path)
		}
	}
	if writeErr != nil && len(h.Open) > 0 {
		f.Warn(writeErr)
	}
	return err
}

func (f *File) lock() (*os.File, error) {
	if f.Path == "" {
		return nil, errors.New("this user has no home directory; set XDG_STATE_HOME")
	}
	if err := os.MkdirAll(filepath.Dir(f.Path), 0o700); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(f.Path+".lock", os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		lockFile(file)
	}
	return file, err
}
