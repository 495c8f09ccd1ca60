package recent

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/diskqueue"
	"github.com/peerhq/peer/cluster"
)

const (
	// diskTimeout is short, because a hint is not worth delaying the agent's start or stop. A slower
	// write still completes in the background.
	diskTimeout = 250 * time.Millisecond
)

type document struct {
	Schema   string  `json:"schema"`
	Services summary `json:"services"`
}

// file stores a summary. It logs errors only at debug level, because the agent already warns about
// a data directory that it cannot use.
type file struct {
	path    string
	schema  string
	fs      cluster.FS
	logger  hclog.Logger
	queue   diskqueue.Queue
	content []byte // what is known to be on the disk
}

func newFile(cfg Config, name, schema string) *file {
	f := &file{path: filepath.Join(cfg.DataDir, name), schema: schema, fs: cfg.FS, logger: cfg.Logger}
	if f.fs == nil {
		f.fs = cluster.Disk()
	}
	return f
}

// read returns the stored summary, or nil if the file is missing or unusable.
func (f *file) read() summary {
	var data []byte
	var doc document
	err := f.queue.Do(diskTimeout, func() (err error) {
		data, err = f.fs.ReadFile(f.path)
		if err != nil {
			return err
		}
		return json.Unmarshal(data, &doc)
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.logger.Debug("failed to read which services were in rotation", "file", f.path, "err", err)
	}
	if err != nil || doc.Schema != f.schema {
		return nil
	}
	f.content = data
	return doc.Services
}

// write stores s unless the file already has it, and reports whether it tried to.
func (f *file) write(s summary) bool {
	data, _ := json.Marshal(document{f.schema, s}) // cannot fail: only strings
	if bytes.Equal(data, f.content) {
		return false
	}
	f.content = data
	err := f.queue.Do(diskTimeout, func() error { return f.fs.WriteFile(f.path, data) })
	if err != nil {
		f.content = nil
		f.logger.Debug("failed to store which services are in rotation", "file", f.path, "err", err)
	}
	return true
}
