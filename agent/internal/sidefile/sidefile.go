// Package sidefile stores what an agent has observed in a JSON file of its data directory.
//
// The agent works without such a file, so one that is missing, damaged or of another schema counts
// as empty. Errors are logged only at debug level, because the agent already warns about a data
// directory that it cannot use.
package sidefile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/diskqueue"
	"github.com/peerhq/peer/cluster"
)

// diskTimeout is short, so that a slow disk does not delay the agent's start or stop. A slower write
// still completes in the background.
const diskTimeout = 250 * time.Millisecond

// Config says where a File is.
type Config struct {
	Dir    string // if empty, nothing is stored
	Name   string
	Schema string
	Field  string // the JSON key of the value; default: "value"
	// ReadTimeout limits how long a hung disk delays Open. Default: diskqueue.Timeout.
	ReadTimeout time.Duration
	FS          cluster.FS // default: the disk
	Logger      hclog.Logger
}

// File holds one value of type T. It is not safe for concurrent use.
type File[T any] struct {
	cfg     Config
	disk    diskqueue.Queue
	content []byte // the encoding of the stored value; nil if that is unknown
}

// Open returns the file and its value, which is the zero value if none is stored.
func Open[T any](cfg Config) (*File[T], T) {
	if cfg.FS == nil {
		cfg.FS = cluster.Disk()
	}
	cfg.Field = cmp.Or(cfg.Field, "value")
	f := &File[T]{cfg: cfg}
	value := f.read()
	f.content = f.encode(value)
	return f, value
}

func (f *File[T]) path() string { return filepath.Join(f.cfg.Dir, f.cfg.Name) }

func (f *File[T]) read() (zero T) {
	if f.cfg.Dir == "" {
		return zero
	}
	var doc map[string]json.RawMessage
	err := f.disk.Do(cmp.Or(f.cfg.ReadTimeout, diskqueue.Timeout), func() error {
		data, err := f.cfg.FS.ReadFile(f.path())
		if err != nil {
			return err
		}
		return json.Unmarshal(data, &doc)
	})
	var schema string
	var value T
	if err == nil {
		err = errors.Join(json.Unmarshal(doc["schema"], &schema), json.Unmarshal(doc[f.cfg.Field], &value))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.cfg.Logger.Debug("failed to read a file in the data dir; continuing without it", "file", f.path(), "err", err)
	}
	if err != nil || schema != f.cfg.Schema {
		return zero
	}
	return value
}

func (f *File[T]) encode(value T) []byte {
	data, _ := json.Marshal(map[string]any{"schema": f.cfg.Schema, f.cfg.Field: value}) // cannot fail: the callers store plain data
	return data
}

// Store writes value unless the file already has it. It reports whether it tried to write.
func (f *File[T]) Store(value T) (tried bool, err error) {
	data := f.encode(value)
	if f.cfg.Dir == "" || bytes.Equal(data, f.content) {
		return false, nil
	}
	f.content = data
	err = f.disk.Do(diskTimeout, func() error { return f.cfg.FS.WriteFile(f.path(), data) })
	if err != nil {
		f.content = nil
		f.cfg.Logger.Debug("failed to write a file in the data dir", "file", f.path(), "err", err)
	}
	return true, err
}

// IsStuck reports whether a write hangs. Unlike Store, it is safe for concurrent use.
func (f *File[T]) IsStuck() bool { return f.disk.IsStuck() }
