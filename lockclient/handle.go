package lockclient

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"time"

	"github.com/peerhq/peer/internal/base/redisconn"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// A Handle allows another process to release a lock when its holder is dead. It contains
// everything needed for that, including credentials and private keys: pass its JSON
// through a pipe, never as an argument, in the environment or in a file. Its String is
// only the lock's name. The zero Handle is for no lock.
//
// If the holder is still alive, Handle.Release is like ForceRelease, except that the holder is not
// notified. A Handle cannot release the lock of another holder, because it contains the holder's
// ID, with 64 random bits.
type Handle struct{ h *handle }

// handle is the content of a Handle, in the form in which it is marshalled.
type handle struct {
	URL             string             `json:"url"`
	Username        string             `json:"username,omitempty"`
	ServerName      string             `json:"server_name,omitempty"`
	redisconn.Paths                    // password and TLS files; reread in case they change
	Files           redisconn.Contents `json:"files"`
	Prefix          string             `json:"prefix"`
	Name            string             `json:"name"`
	ID              string             `json:"id"`
	Value           string             `json:"value,omitempty"` // Redis entry of this holder of a shared lock
	TTL             time.Duration      `json:"ttl"`
	Keep            time.Duration      `json:"keep,omitempty"`  // duration given to Lock.AtLeast
	Empty           bool               `json:"empty,omitempty"` // no other process can reach this Redis
}

// Handle returns a Handle for l. It is empty if the client has its own Dial, TLS configuration or
// Redis client, which no other process could use: then IsZero is true, and Release fails.
func (l *Lock) Handle() Handle {
	if l == nil {
		return Handle{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.client.handle(l.req, l.sharedValue, l.atLeast)
}

// Handle returns a Handle for the waiter and for the lock that it may get. Releasing it
// removes the waiter from the queue, or releases the lock.
func (w Waiting) Handle() Handle {
	if w.c == nil {
		return Handle{}
	}
	return w.c.handle(w.r, "", 0)
}

// handle returns the Handle of the request r. value and atLeast become handle.Value and
// handle.Keep.
func (c *Client) handle(r *request, value string, atLeast time.Duration) Handle {
	cfg := &c.cfg
	if cfg.Dial != nil || cfg.TLS != nil || cfg.Redis != nil {
		return Handle{&handle{Name: r.name, Empty: true}}
	}
	paths := cfg.files.Paths
	for _, p := range []*string{&paths.Password, &paths.SentinelPassword, &paths.CA, &paths.Cert, &paths.Key} {
		if *p != "" {
			*p, _ = filepath.Abs(*p)
		}
	}
	return Handle{&handle{
		URL: cfg.URL, Username: cfg.Username, ServerName: cfg.ServerName, Paths: paths, Files: cfg.files.Contents(), Prefix: cfg.Prefix,
		Name: r.name, ID: r.ID, Value: value, TTL: r.TTL, Keep: atLeast,
	}}
}

// IsZero reports whether h can release no lock.
func (h Handle) IsZero() bool { return h.h == nil || h.h.Empty }

// String returns the lock's name, without secrets.
func (h Handle) String() string {
	if h.IsZero() {
		return "no hold"
	}
	return fmt.Sprintf("hold of lock %q", h.h.Name)
}

// MarshalJSON returns all of h, including secrets.
func (h Handle) MarshalJSON() ([]byte, error) { return json.Marshal(h.h) }

// UnmarshalJSON parses the result of MarshalJSON.
func (h *Handle) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &h.h) }

// Release connects to Redis, waits until the caller closes dead to signal the holder's death, and
// then releases the lock, which hands it to the next waiter. It returns nil once this holder does
// not hold the lock, even if there was nothing to release. While Redis does not answer, Release
// tries again until the lock has expired, a time to live after dead was closed. It returns the last
// error earlier if ctx is done or if an operator must fix something. A Handle for no lock has
// nothing to release, and returns nil.
func (h Handle) Release(ctx context.Context, dead <-chan struct{}) error {
	switch {
	case h.h == nil:
		return nil
	case h.h.Empty:
		return fmt.Errorf("release lock %q: the Handle is empty: only a client with a URL, and without Config.Dial and Config.TLS, has Handles", h.h.Name)
	}
	if err := h.h.release(ctx, dead); err != nil {
		return fmt.Errorf("release lock %q: %w", h.h.Name, err)
	}
	return nil
}

func (h *handle) release(ctx context.Context, dead <-chan struct{}) error {
	c, err := Start(Config{
		URL: h.URL, Username: h.Username, ServerName: h.ServerName, Prefix: h.Prefix, TTL: h.TTL, files: redisconn.PreloadedFiles(h.Paths, h.Files),
		AllowTwoHolders: true, // it only releases, so it needs no term
	})
	if err != nil {
		return err
	}
	defer c.Close()
	// Connect now, so that the release does not have to dial when dead is closed.
	c.store.tasks.Go(func() { _, _ = c.store.Ping(c.store.lifetime) })
	select {
	case <-dead:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, h.TTL)
	defer cancel()
	r := script.Request{ID: h.ID, Keys: script.KeysOf(h.Prefix, h.Name)}
	for failures := 0; ; failures++ {
		switch err := outcomeErr(c.store.run(ctx, r.Leave(h.Value, h.Keep), 0)); {
		case err == nil, isNotHeld(err):
			return nil
		case isFinal(err), !c.store.waitBeforeRetry(ctx, failures):
			return err
		}
	}
}
