package lockclient_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// viaJSON returns h after a round trip through JSON, as another process would receive it.
func viaJSON(t testing.TB, h lockclient.Handle) lockclient.Handle {
	t.Helper()
	b, err := json.Marshal(h)
	if err != nil {
		t.Fatal(err)
	}
	var out lockclient.Handle
	if err := json.Unmarshal(b, &out); err != nil {
		t.Fatal(err)
	}
	return out
}

// alreadyDead returns a closed channel, for a holder that is dead already.
func alreadyDead() <-chan struct{} {
	dead := make(chan struct{})
	close(dead)
	return dead
}

// inRealTimeEnvs runs f against redis-server and against the embedded one, over
// loopback. The time to live is so long that nothing expires.
func inRealTimeEnvs(t *testing.T, f func(t *testing.T, w locktest.Env)) {
	t.Run("redis", func(t *testing.T) {
		t.Parallel()
		f(t, locktest.Env{T: t, Redis: testredis.Start(t), TTL: 10 * time.Minute})
	})
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		f(t, locktest.Env{T: t, Redis: embedded{nil, miniredis.RunT(t).Addr()}, TTL: 10 * time.Minute})
	})
}

// In every lock mode, Handle.Release waits for the holder to die and then passes the lock to the
// next waiter.
func TestLockHandleReleasesLockOnlyAfterTheHolderDies(t *testing.T) {
	inRealTimeEnvs(t, func(t *testing.T, w locktest.Env) {
		for shape, opts := range map[string][]lockclient.Option{
			"alone": nil, "shared": {lockclient.Shared()}, "slots": {lockclient.Slots(1)},
		} {
			a := w.Client("a")
			l := locktest.Hold(t, a, shape, opts...)
			h := viaJSON(t, l.Handle())
			a.Abandon()
			next := locktest.AcquireInBackground(t, w.Client("b"), shape)
			dead := make(chan struct{})
			released := make(chan error, 1)
			go func() { released <- h.Release(t.Context(), dead) }()
			select {
			case <-next:
				t.Fatalf("%s: the waiter's Acquire returned while the holder was still alive, want it to keep waiting", shape)
			case err := <-released:
				t.Fatalf("%s: Handle.Release returned %v before the holder was dead", shape, err)
			case <-time.After(300 * time.Millisecond):
			}
			close(dead)
			if err := locktest.ReceiveWithin(t, 20*time.Second, "Handle.Release to return", released); err != nil {
				t.Error(err)
			}
			won := locktest.ReceiveWithin(t, 20*time.Second, "the waiting Acquire to return", next)
			if won.Err != nil || won.Lock.Fence() <= l.Fence() {
				t.Errorf("%s: the waiter's Acquire = %v, %v, want a fence above %d", shape, won.Lock, won.Err, l.Fence())
			}
			// A second release must not affect the new holder.
			if err := h.Release(t.Context(), alreadyDead()); err != nil {
				t.Errorf("%s: the second Handle.Release failed: %v", shape, err)
			}
			if info := locktest.Must[lockclient.Info](t)(w.Client("c").Inspect(t.Context(), shape)); info.Holder == nil || info.Holder.Node != "b" {
				t.Errorf(`%s: Inspect after releasing a stale Handle = %+v, want holder "b"`, shape, info)
			}
		}
	})
}

// If its context is cancelled while the holder is alive, Handle.Release returns without releasing
// the lock.
func TestCancelledHandleReleaseKeepsTheLock(t *testing.T) {
	r := testredis.Start(t)
	l := locktest.Hold(t, locktest.Env{T: t, Redis: r, TTL: time.Minute}.Client("a"), "demo")
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- viaJSON(t, l.Handle()).Release(ctx, nil) }()
	cancel()
	if err := locktest.ReceiveWithin(t, 20*time.Second, "the cancelled Handle.Release to return", ended); !errors.Is(err, context.Canceled) {
		t.Errorf("Handle.Release = %v, want context.Canceled", err)
	}
	if !l.Valid() || l.Release(t.Context()) != nil {
		t.Error("the cancelled Handle.Release released the lock, want it still held")
	}
	if err := (lockclient.Handle{}).Release(t.Context(), nil); err != nil {
		t.Errorf("Release of the zero Handle = %v, want nil", err)
	}
}

// If Redis is down, Handle.Release retries until Redis returns or the lock must have expired.
func TestHandleReleaseRetriesWhileRedisIsDown(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.Start(t)
	w := locktest.Env{T: t, Redis: r, TTL: time.Minute}
	a := w.Client("a")
	b := w.Client("b")
	h := viaJSON(t, locktest.Hold(t, a, "demo").Handle())
	short := viaJSON(t, locktest.Hold(t, a, "short", lockclient.WithTTL(time.Second)).Handle())
	a.Abandon()
	next := locktest.AcquireInBackground(t, b, "demo")
	r.Reset()
	r.Cut()
	released := make(chan error, 1)
	go func() { released <- h.Release(t.Context(), alreadyDead()) }()
	if err := short.Release(t.Context(), alreadyDead()); err == nil {
		t.Error("Handle.Release succeeded while Redis is down, want an error")
	}
	select {
	case err := <-released:
		t.Fatalf("Handle.Release returned %v while Redis is down, want it to keep retrying", err)
	default:
	}
	r.Heal()
	if err := locktest.ReceiveWithin(t, 40*time.Second, "Handle.Release to return", released); err != nil {
		t.Error(err)
	}
	if won := locktest.ReceiveWithin(t, 40*time.Second, "the waiting Acquire to return", next); won.Err != nil {
		t.Error(won.Err)
	}
}

// A Handle carries its credentials, so it works without the original files. Printing it never
// reveals them.
func TestHandleCarriesCredentialsButNeverPrintsThem(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	locktest.WriteCertificate(t, dir)
	cert := filepath.Join(dir, "cert.pem")
	key := filepath.Join(dir, "key.pem")
	password := filepath.Join(dir, "password")
	if err := os.WriteFile(password, []byte("hush-file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	addr := locktest.FreeAddr(t, false)
	_, port, _ := net.SplitHostPort(addr)
	locktest.StartRedis(t, "--tls-port", port, "--tls-auth-clients", "yes",
		"--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", cert,
		"--user", "default", "off", "--user", "ann", "on", "~*", "&*", "+@all", ">hush-url", ">hush-file")
	for _, cfg := range []lockclient.Config{
		{URL: "rediss://ann:hush-url@" + addr},
		{URL: "rediss://x:wrong@" + addr, Username: "ann", PasswordFile: password},
	} {
		cfg.CAFile = cert
		cfg.CertFile = cert
		cfg.KeyFile = key
		cfg.Prefix = "p:"
		cfg.Node = "a"
		a := locktest.Must[*lockclient.Client](t)(lockclient.Start(cfg))
		h := viaJSON(t, locktest.Hold(t, a, "demo").Handle())
		a.Abandon()
		for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%d"} {
			if text := fmt.Sprintf(verb, struct{ Hold lockclient.Handle }{h}); strings.Contains(text, "hush") || strings.Contains(text, "PRIVATE") {
				t.Errorf("%s prints %s, want no credentials", verb, text)
			}
		}
		aside := dir + ".aside"
		if err := os.Rename(dir, aside); err != nil {
			t.Fatal(err)
		}
		if err := h.Release(t.Context(), alreadyDead()); err != nil {
			t.Error(err)
		}
		if err := os.Rename(aside, dir); err != nil {
			t.Fatal(err)
		}
		b := locktest.Must[*lockclient.Client](t)(lockclient.Start(cfg))
		l, err := b.TryAcquire(t.Context(), "demo")
		if err != nil {
			t.Errorf("password file %s: TryAcquire after Handle.Release failed: %v", cfg.PasswordFile, err)
		} else if err := l.Release(t.Context()); err != nil {
			t.Error(err)
		}
		b.Close()
	}
}

// A client with a custom dialer returns the zero Handle, because another process could not use that
// dialer.
func TestHandleIsZeroWithACustomDialer(t *testing.T) {
	w := locktest.Env{T: t, Redis: testredis.Start(t), TTL: time.Minute}
	c := w.Client("a", func(cfg *lockclient.Config) { cfg.Dial = new(net.Dialer).DialContext })
	h := locktest.Hold(t, c, "demo").Handle()
	if !h.IsZero() || h.String() != "no hold" {
		t.Errorf("Handle() = %v, want the zero Handle", h)
	}
	var passed lockclient.Handle
	if b, err := json.Marshal(h); err != nil || json.Unmarshal(b, &passed) != nil {
		t.Fatalf("json.Marshal of the Handle = %s, %v, want JSON that decodes", b, err)
	}
	if err := passed.Release(t.Context(), nil); err == nil || !passed.IsZero() {
		t.Error("the empty Handle claims to have released the lock")
	}
}
