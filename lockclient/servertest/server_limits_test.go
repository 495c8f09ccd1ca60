package servertest_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// refusedWith checks that acquiring demo fails with the given cause, and that the error contains
// words.
func refusedWith(t *testing.T, c *lockclient.Client, cause lockclient.Cause, words ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	_, err := c.Acquire(ctx, "demo")
	var u *lockclient.UnavailableError
	if !errors.As(err, &u) || u.Cause != cause {
		t.Errorf("Acquire = %v, want the cause %q", err, cause)
		return
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("Acquire = %v, want an error that contains %q", err, w)
		}
	}
}

// Reaching maxclients is reported as CauseClients rather than as a broken connection.
func TestRedisClientLimitIsReportedAsTheErrorCause(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := locktest.StartRedis(t, "--maxclients", "3")
	var others []net.Conn
	for began := time.Now(); len(others) < 3; {
		conn, err := net.Dial("tcp", s.Addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprint(conn, "PING\r\n")
		line, _ := bufio.NewReader(conn).ReadString('\n')
		if line == "+PONG\r\n" {
			others = append(others, conn)
			continue
		}
		time.Sleep(20 * time.Millisecond) // the connection of startRedis may still count as a client
		if time.Since(began) > 10*time.Second {
			t.Fatalf("reply to PING = %q, want PONG within 10s", line)
		}
	}
	c := s.Client(t)
	for range 3 {
		refusedWith(t, c, lockclient.CauseClients, "raise maxclients")
	}
	refusedWith(t, s.Client(t, func(cfg *lockclient.Config) { cfg.URL = "rediss://" + s.Addr }), lockclient.CauseClients)
	for _, conn := range others {
		conn.Close()
	}
	var err error
	for deadline := time.Now().Add(20 * time.Second); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		var l *lockclient.Lock
		if l, err = c.TryAcquire(t.Context(), "demo"); err == nil { // Redis is a separate process, so poll
			l.Release(t.Context())
			return
		}
	}
	t.Errorf("locking failed after the other clients disconnected: %v", err)
}

func TestMissingDatabaseIsReportedAsTheErrorCause(t *testing.T) {
	t.Parallel()
	s := locktest.StartRedis(t)
	refusedWith(t, s.Client(t, func(cfg *lockclient.Config) { cfg.URL += "/99" }), lockclient.CauseDatabase, "no database with this number", "redis url")
}

// If another program overwrites a lock's keys, new requests and waiters fail with an error that
// identifies the key.
func TestForeignValueErrorNamesTheKey(t *testing.T) {
	for name, put := range map[string]func(ctx context.Context, w locktest.Env) error{
		"a string": func(ctx context.Context, w locktest.Env) error {
			return w.Admin().Set(ctx, "peer:{demo}", "something", 0).Err()
		},
		"a hash": func(ctx context.Context, w locktest.Env) error {
			_, err := w.Admin().TxPipelined(ctx, func(p redis.Pipeliner) error {
				p.Del(ctx, "peer:{demo}")
				p.HSet(ctx, "peer:{demo}", "some", "thing")
				return nil
			})
			return err
		},
		"a queue of another kind": func(ctx context.Context, w locktest.Env) error {
			_, err := w.Admin().TxPipelined(ctx, func(p redis.Pipeliner) error {
				p.Del(ctx, "peer:{demo}", "peer:{demo}:q")
				p.Set(ctx, "peer:{demo}:q", "something", 0)
				return nil
			})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
				w = w.WithSafeTTL()
				a := w.Client("a")
				b := w.Client("b")
				locktest.Hold(t, a, "demo")
				next := locktest.AcquireInBackground(t, b, "demo")
				if err := put(t.Context(), w); err != nil {
					t.Fatal(err)
				}
				refusedWith(t, w.Client("c"), lockclient.CauseWrongType, "another program's value", "delete the key peer:{demo}")
				won := locktest.ReceiveWithin(t, 10*time.Second+20*w.Slack, "the end of the wait", next)
				var u *lockclient.UnavailableError
				if !errors.As(won.Err, &u) || u.Cause != lockclient.CauseWrongType {
					t.Errorf("the waiter's Acquire = %v, want %q", won.Err, lockclient.CauseWrongType)
				}
				if st := b.Stats(); !st.Up || st.Waiting != 0 {
					t.Errorf("Stats: Up = %v, Waiting = %d, want true, 0", st.Up, st.Waiting)
				}
			})
		})
	}
}

// Behind a proxy without SUBSCRIBE, waiting fails because the waiter could not be notified.
// TryAcquire still works.
func TestProxyWithoutPubSubAllowsOnlyTryAcquire(t *testing.T) {
	t.Parallel()
	s := locktest.StartRedis(t)
	proxied := func(cfg *lockclient.Config) {
		cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := (&net.Dialer{}).DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return withoutSubscribe(conn), nil
		}
	}
	c := s.Client(t, proxied)
	locktest.Hold(t, c, "demo")
	refusedWith(t, s.Client(t, proxied), lockclient.CauseCommand, "it does not know the command SUBSCRIBE", "a proxy")
	if _, err := c.TryAcquire(t.Context(), "demo"); !errors.Is(err, lockclient.ErrHeld) {
		t.Errorf("TryAcquire = %v, want ErrHeld", err)
	}
}

// withoutSubscribe wraps server in a proxy that rejects SUBSCRIBE.
func withoutSubscribe(server net.Conn) net.Conn {
	near, far := net.Pipe()
	go func() {
		io.Copy(far, server)
		far.Close()
	}()
	go func() {
		defer server.Close()
		r := bufio.NewReader(far)
		for {
			command, words, err := readCommand(r)
			if err != nil {
				return
			}
			if strings.EqualFold(words[0], "subscribe") {
				fmt.Fprintf(far, "-ERR unknown command '%s'\r\n", words[0])
				continue
			}
			io.WriteString(server, command)
		}
	}()
	return near
}

// readCommand reads one RESP command, and returns its raw text and its arguments.
func readCommand(r *bufio.Reader) (raw string, words []string, err error) {
	line, err := r.ReadString('\n')
	if err != nil {
		return "", nil, err
	}
	n, err := strconv.Atoi(strings.TrimSpace(line[1:]))
	raw = line
	for range n {
		if err != nil {
			return "", nil, err
		}
		if line, err = r.ReadString('\n'); err != nil {
			return "", nil, err
		}
		var size int
		if size, err = strconv.Atoi(strings.TrimSpace(line[1:])); err != nil {
			return "", nil, err
		}
		word := make([]byte, size+2)
		_, err = io.ReadFull(r, word)
		raw += line + string(word)
		words = append(words, string(word[:size]))
	}
	return raw, words, err
}
