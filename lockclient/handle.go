package lockclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"time"
)

// A Handle allows another process to release a lock when its holder is dead. It contains
// everything needed for that, including credentials and private keys: pass its JSON
// through a pipe, never as an argument, in the environment or in a file. Its String is
// only the lock's name. The zero Handle is for no lock.
//
// If the holder is alive, releasing by a Handle is like ForceRelease, except that the
// holder is not told. A Handle cannot release the lock of another holder, because it
// contains the holder's ID, with 64 random bits.
type Handle struct{ h *handle }

// handle is the JSON of a Handle.
type handle struct {
	URL      string        `json:"url"`
	Username string        `json:"username,omitempty"`
	Secret   string        `json:"password_file,omitempty"` // it may change meanwhile
	Files    contents      `json:"files"`
	Prefix   string        `json:"prefix"`
	Quiet    time.Duration `json:"quiet,omitempty"`
	Name     string        `json:"name"`
	ID       string        `json:"id"`
	Value    string        `json:"value,omitempty"` // of a shared hold
	TTL      time.Duration `json:"ttl"`
	Keep     time.Duration `json:"keep,omitempty"` // AtLeast
}

// Handle returns a Handle for l. It is the zero Handle if the client has its own Dial or
// TLS configuration, which no other process could use.
func (l *Lock) Handle() Handle {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.c.handle(l.r, l.value, l.atLeast)
}

// Handle returns a Handle for the waiter and for the lock that it may get. Releasing it
// removes the waiter from the queue, or releases the lock.
func (w Waiting) Handle() Handle {
	if w.c == nil {
		return Handle{}
	}
	return w.c.handle(w.r, "", 0)
}

func (c *Client) handle(r *request, value string, keep time.Duration) Handle {
	cfg := &c.cfg
	if !cfg.dials || cfg.TLS != nil {
		return Handle{}
	}
	secret, _ := filepath.Abs(cfg.PasswordFile)
	if cfg.PasswordFile == "" {
		secret = ""
	}
	return Handle{&handle{
		URL: cfg.URL, Username: cfg.Username, Secret: secret, Files: *cfg.files, Prefix: cfg.Prefix, Quiet: cfg.QuietAfterStart,
		Name: r.name, ID: r.id, Value: value, TTL: r.ttl, Keep: keep,
	}}
}

// IsZero reports whether h is for no lock.
func (h Handle) IsZero() bool { return h.h == nil }

// String returns the lock's name, without secrets.
func (h Handle) String() string {
	if h.h == nil {
		return "no hold"
	}
	return fmt.Sprintf("hold of lock %q", h.h.Name)
}

// MarshalJSON returns all of h, including secrets.
func (h Handle) MarshalJSON() ([]byte, error) { return json.Marshal(h.h) }

// UnmarshalJSON parses the result of MarshalJSON.
func (h *Handle) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &h.h) }

// Release connects to Redis, waits until dead is closed, and then releases the lock,
// which calls the next waiter. It returns nil if the lock is no longer held by this
// holder, also if it was not before. While Redis does not answer, Release tries again
// until the lock has expired, a time to live after dead was closed. It returns the last
// error earlier if ctx is done or if an operator must fix something.
func (h Handle) Release(ctx context.Context, dead <-chan struct{}) error {
	if h.h == nil {
		return nil
	}
	if err := h.h.release(ctx, dead); err != nil {
		return fmt.Errorf("release lock %q: %w", h.h.Name, err)
	}
	return nil
}

func (h *handle) release(ctx context.Context, dead <-chan struct{}) error {
	files := h.Files
	files.read = true
	c, err := Start(Config{
		URL: h.URL, Username: h.Username, PasswordFile: h.Secret, Prefix: h.Prefix, QuietAfterStart: h.Quiet, TTL: h.TTL, files: &files,
	})
	if err != nil {
		return err
	}
	defer c.Close()
	c.background(c.ping) // so that there is a connection when dead is closed
	select {
	case <-dead:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, h.TTL)
	defer cancel()
	r := &request{id: h.ID, keys: lockKeys(h.Prefix, h.Name), keep: h.Keep}
	for attempt := 0; ; attempt++ {
		reply, _, err := c.call(ctx, 0, leaveScript, r.leaveArguments(h.Value))
		if err == nil {
			err = decodeOutcome(leaveScript, reply)
		}
		switch {
		case err == nil, errors.Is(err, ErrExpired), errors.Is(err, ErrStolen):
			return nil
		case permanent(err), !c.pause(ctx, attempt):
			return err
		}
	}
}
