package alerts

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
)

const (
	fileSchema = "peer.alerts/v2"
	// oldFileSchema has only the open problems of a book, without their optional fields.
	oldFileSchema = "peer.alerts/v1"
	// reserve is how many spaces follow the text of a new file. They hold about 40 problems.
	reserve = 16 << 10
)

// A hostLog is what one host remembers for one recipient.
type hostLog struct {
	Schema string `json:"schema"`
	Node   string `json:"node,omitempty"`   // the name of its agent
	LogID  string `json:"log_id,omitempty"` // of the shared log that it last saw
	book
}

// seen returns h with what l has shown of the agent and of the shared log.
func (h hostLog) seen(l look) hostLog {
	h.Node = l.Node
	if l.log != nil && l.log.ID != "" && !l.isLossUntold() {
		h.LogID = l.log.ID
	}
	return h
}

// A Store keeps a host's log. File is the one that lasts.
type Store interface {
	read() hostLog
	// update stores what next returns, even with an error. It does nothing while another call on this host is updating.
	update(next func() (hostLog, error)) error
}

// A File stores a host's log. One that is missing or damaged counts as empty, which at worst repeats a message. It is
// padded and overwritten in place, because a full disk is a usual reason for an agent or Redis to fail.
type File struct {
	Path string // if empty, nothing is stored
	// Warn is called if something that was told cannot be stored.
	Warn func(error)
}

func (f *File) read() (h hostLog) {
	data, _ := os.ReadFile(f.Path)
	if json.Unmarshal(data, &h) != nil || h.Schema != fileSchema && h.Schema != oldFileSchema {
		return hostLog{}
	}
	return h
}

// errBusy means that the call of an earlier minute is still sending. Waiting for it would pile up processes behind a hung mailer.
var errBusy = errors.New("another call has the file")

func (f *File) update(next func() (hostLog, error)) error {
	lock, writeErr := f.lock()
	if errors.Is(writeErr, errBusy) {
		return nil
	}
	defer lock.Close()
	before := f.read()
	h, err := next()
	h.Schema = fileSchema
	if text := encode(h); writeErr == nil && !bytes.Equal(encode(before), text) {
		writeErr = f.overwrite(text)
	}
	if writeErr != nil && !bytes.Equal(encode(before.book), encode(h.book)) {
		f.Warn(writeErr)
	}
	return err
}

func encode(v any) []byte {
	text, _ := json.Marshal(v) // strings, numbers and the present time cannot fail
	return text
}

// overwrite grows the file before it changes its text, so that a full disk leaves the old text whole.
func (f *File) overwrite(text []byte) error {
	file, err := os.OpenFile(f.Path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	size := int(info.Size())
	if size < len(text)+reserve/2 {
		n, err := file.WriteAt(spaces(len(text)+reserve-size), int64(size))
		size += n
		if size < len(text) {
			return err
		}
	}
	_, err = file.WriteAt(append(text, spaces(size-len(text))...), 0)
	return err
}

func spaces(count int) []byte { return bytes.Repeat([]byte{' '}, count) }

// lock returns a file that keeps other calls out until it is closed.
func (f *File) lock() (*os.File, error) {
	if f.Path == "" {
		return nil, errors.New("this user has no home directory; set XDG_STATE_HOME")
	}
	if err := os.MkdirAll(filepath.Dir(f.Path), 0o700); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(f.Path+".lock", os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil && !tryLock(file) {
		file.Close()
		return nil, errBusy
	}
	return file, err
}
