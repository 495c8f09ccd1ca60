// Package testredis starts a Redis for a test, real or embedded, that can be stalled and killed.
package testredis

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// Redis is a Redis with fault injection, for clients that dial Addr.
type Redis interface {
	// Addr is host:port.
	Addr() string
	// Kill kills it, like kill -9: connections end, and new ones are refused.
	Kill()
	// RestartEmpty restarts it without its data. It may follow a Kill.
	RestartEmpty()
	// Pause stops it, like SIGSTOP: connections are accepted, but nothing is answered.
	Pause()
	// Resume continues it, like SIGCONT.
	Resume()
	// Stall holds back all data, like a broken network, until Heal.
	Stall()
	// Cut resets all connections and refuses new ones, until Heal.
	Cut()
	// Reset resets all connections once.
	Reset()
	// Slow makes each round trip longer by d, until Heal.
	Slow(d time.Duration)
	// Heal undoes Stall, Cut and Slow.
	Heal()
}

// Server is a redis-server process or an embedded Redis (miniredis). Clients reach it through a TCP
// proxy, which injects the network faults.
type Server struct {
	t     testing.TB
	path  string // of redis-server
	args  []string
	dir   string        // holds the socket and log of redis-server; empty when embedded
	cmd   *exec.Cmd     // nil when embedded or killed
	ended chan struct{} // closed when cmd has ended
	mini  atomic.Pointer[miniredis.Miniredis]
	proxy *proxy
}

var _ Redis = (*Server)(nil)

// Binary returns the path of redis-server. If there is none on the PATH, the test is skipped, or
// fails if PEER_TEST_REQUIRE names redis.
func Binary(t testing.TB) string {
	t.Helper()
	testenv.NeedsUnix(t, "redis-server")
	path, err := exec.LookPath("redis-server")
	if err != nil {
		testenv.Unavailable(t, "redis", "no redis-server on the PATH: install redis to run this test")
	}
	return path
}

// Start starts a redis-server without persistence on a free loopback port. args are
// additional settings, such as "--requirepass", "secret". It is stopped when the test
// ends. Its first lock is granted at once, see [AgeTerm]. See [Binary] for what happens without a
// redis-server.
func Start(t testing.TB, args ...string) *Server {
	t.Helper()
	r := StartUnused(t, args...)
	AgeTerm("unix", r.socket(), args)
	return r
}

// StartUnused is like Start, but the server is empty.
func StartUnused(t testing.TB, args ...string) *Server {
	t.Helper()
	r := &Server{t: t, path: Binary(t), args: args, dir: testenv.ShortDir(t)}
	r.proxy = newProxy(t, func() (net.Conn, error) { return net.Dial("unix", r.socket()) })
	t.Cleanup(func() {
		r.proxy.close()
		r.stop()
	})
	r.start()
	return r
}

// StartAny is like Start, but uses an embedded Redis if there is no
// redis-server.
func StartAny(t testing.TB) *Server {
	t.Helper()
	_, err := exec.LookPath("redis-server")
	usable := err == nil && runtime.GOOS != "windows"
	if usable || testenv.Required("redis") {
		return Start(t)
	}
	t.Log("no redis-server on the PATH: this test uses an embedded Redis instead")
	return StartEmbedded(t)
}

// StartEmbedded starts miniredis, the in-process Redis that peer dev uses, on a free loopback
// port. It supports the same faults as Start, and is stopped when the test ends.
func StartEmbedded(t testing.TB) *Server {
	t.Helper()
	r := &Server{t: t}
	r.proxy = newProxy(t, func() (net.Conn, error) {
		if m := r.mini.Load(); m != nil {
			return m.Dial()
		}
		return nil, syscall.ECONNREFUSED
	})
	t.Cleanup(func() {
		r.proxy.close()
		r.stop()
	})
	r.start()
	return r
}

// Embedded reports whether this is an embedded Redis, not a redis-server.
func (r *Server) Embedded() bool { return r.dir == "" }

// Addr is the proxy's address.
func (r *Server) Addr() string { return r.proxy.addr }

// Move makes the server listen at addr in a network namespace. It must have no clients yet.
func (r *Server) Move(namespace, addr string) { r.proxy.move(namespace, addr) }

// Listeners returns the number of channels with a subscriber. Each lockclient.Client that
// waits for or holds a lock has one.
func (r *Server) Listeners() int { return Listeners(r.Addr()) }

// Listeners is like [Server.Listeners] for the Redis server at addr.
func Listeners(addr string) int {
	rdb := redis.NewClient(&redis.Options{Addr: addr})
	defer rdb.Close()
	return len(rdb.PubSubChannels(context.Background(), "*").Val())
}

// Kill ends the server like kill -9, and refuses new connections.
func (r *Server) Kill() {
	r.proxy.cut()
	r.stop()
}

// RestartEmpty restarts the server, which saves nothing unless it is told to.
func (r *Server) RestartEmpty() {
	r.Kill()
	r.Restart()
}

// Shutdown saves the data of a redis-server and ends it, until Restart.
func (r *Server) Shutdown() {
	r.t.Helper()
	r.proxy.cut()
	c := redis.NewClient(&redis.Options{Network: "unix", Addr: r.socket()})
	defer c.Close()
	if err := c.Save(context.Background()).Err(); err != nil {
		r.t.Fatal(err)
	}
	r.stop()
}

// Restart starts a server that has ended, with the data that it has saved.
func (r *Server) Restart() {
	r.start()
	r.proxy.heal()
}

// Pause suspends the server, like SIGSTOP. The proxy still accepts connections, as the kernel does
// for a suspended process.
func (r *Server) Pause() {
	if r.cmd == nil {
		r.proxy.stall()
		return
	}
	r.signal(testenv.Suspend)
}

// Resume undoes Pause.
func (r *Server) Resume() {
	if r.cmd == nil {
		r.proxy.heal()
		return
	}
	r.signal(testenv.Resume)
}

func (r *Server) Stall()               { r.proxy.stall() }
func (r *Server) Cut()                 { r.proxy.cut() }
func (r *Server) Reset()               { r.proxy.reset() }
func (r *Server) Slow(d time.Duration) { r.proxy.setDelay(d) }
func (r *Server) Heal()                { r.proxy.heal() }

func (r *Server) socket() string { return filepath.Join(r.dir, "redis.sock") }

func (r *Server) signal(send func(*os.Process) error) {
	if err := send(r.cmd.Process); err != nil {
		r.t.Errorf("signal redis-server: %v", err)
	}
}

func (r *Server) start() {
	r.t.Helper()
	if r.Embedded() {
		m := miniredis.NewMiniRedis()
		m.ClockTTL(true)
		r.mini.Store(m)
		return
	}
	os.Remove(r.socket())
	log, err := os.Create(filepath.Join(r.dir, "log"))
	if err != nil {
		r.t.Fatal(err)
	}
	defer log.Close()
	args := append([]string{"--port", "0", "--unixsocket", r.socket(), "--save", "", "--appendonly", "no", "--dir", r.dir}, r.args...)
	cmd := exec.Command(r.path, args...)
	cmd.Stdout = log
	cmd.Stderr = log
	r.ended, err = testenv.StartProcess(cmd)
	if err != nil {
		r.t.Fatalf("start redis-server: %v", err)
	}
	r.cmd = cmd
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		reply, err := Ping("unix", r.socket())
		if err == nil && !strings.HasPrefix(reply, "-LOADING") {
			return
		}
		if time.Now().After(end) {
			out, _ := os.ReadFile(log.Name())
			r.t.Fatalf("redis-server is not ready: reply %q, error %v\n%s", reply, err, out)
		}
	}
}

func (r *Server) stop() {
	if m := r.mini.Swap(nil); m != nil {
		m.Close()
	}
	if r.cmd != nil {
		r.cmd.Process.Kill()
		<-r.ended
		r.cmd = nil
	}
}

// Ping returns the server's reply to PING. An error reply, such as for a missing password, is
// returned like any other.
func Ping(network, addr string) (string, error) {
	c, err := net.DialTimeout(network, addr, time.Second)
	if err != nil {
		return "", err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(time.Second))
	if _, err := fmt.Fprint(c, "PING\r\n"); err != nil {
		return "", err
	}
	return bufio.NewReader(c).ReadString('\n')
}
