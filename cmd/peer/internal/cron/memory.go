package cron

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"github.com/peerhq/peer/internal/base/userstate"
)

// A memory is a file in which a call leaves a T for the later calls of this user, host and crontab. Losing it costs at
// most a mail or a minute, so its errors are not reported.
type memory[T any] struct {
	path string // empty if this user can store nothing
}

// memoryOf returns the memory of this kind for the crontab at path.
func memoryOf[T any](path, kind string) memory[T] {
	dir, err := userstate.WritableDir("cron")
	if err != nil {
		return memory[T]{}
	}
	host, _ := os.Hostname() // hosts may share a home directory
	return memory[T]{filepath.Join(dir, fmt.Sprintf("%s@%s.%s-v1", fileID(path), url.QueryEscape(host), kind))}
}

// load returns the zero T if there is none, or while another call is storing one.
func (m memory[T]) load() (value T) {
	text, _ := os.ReadFile(m.path)
	_ = json.Unmarshal(text, &value)
	return value
}

func (m memory[T]) store(value T) {
	text, _ := json.Marshal(value)
	_ = os.WriteFile(m.path, text, 0o600)
}
