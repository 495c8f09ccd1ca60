package locktest

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// A Server is a redis-server on a free port of loopback with nothing
// between, for what is measured and for settings of the server itself. Faults of
// the network are testcluster's.
type Server struct {
	T    testing.TB
	Addr string
	Dir  string
	Args []string
	Raw  []string // replaces all other arguments
	Cmd  *exec.Cmd
}

// StartRedis starts one with the given extra arguments. Its first lock is granted at once, see
// testredis.AgeTerm.
func StartRedis(t testing.TB, args ...string) *Server {
	t.Helper()
	s := StartUnusedRedis(t, args...)
	testredis.AgeTerm("tcp", s.Addr, args)
	return s
}

// StartUnusedRedis is like StartRedis, but the server is empty.
func StartUnusedRedis(t testing.TB, args ...string) *Server {
	t.Helper()
	s := &Server{T: t, Dir: t.TempDir(), Args: args}
	for attempt := 0; ; attempt++ {
		s.Addr = FreeAddr(t, slices.Contains(args, "--cluster-enabled"))
		if err := s.Start(); err == nil {
			break
		} else if attempt == 4 {
			t.Fatal(err)
		}
	}
	t.Cleanup(s.Kill)
	return s
}

// FreeAddr is an address of loopback that is free now; with bus, the one that a
// cluster's node takes besides is free too.
func FreeAddr(t testing.TB, bus bool) string {
	t.Helper()
	for range 100 {
		port := testenv.FreePort()
		if bus {
			n, _ := strconv.Atoi(port)
			b, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", n+10000))
			if err != nil {
				continue
			}
			b.Close()
		}
		return "127.0.0.1:" + port
	}
	t.Fatal("no port is free")
	return ""
}

func (s *Server) Start() error {
	_, port, _ := net.SplitHostPort(s.Addr)
	args := append([]string{
		"--port", port, "--bind", "127.0.0.1", "--dir", s.Dir, "--save", "", "--appendonly", "no",
		"--logfile", filepath.Join(s.Dir, "log"), "--daemonize", "no", "--repl-diskless-sync-delay", "0",
	}, s.Args...)
	if s.Raw != nil {
		args = s.Raw
	}
	s.Cmd = exec.Command(testredis.Binary(s.T), args...)
	if err := s.Cmd.Start(); err != nil {
		return err
	}
	deadline := time.Now().Add(10 * time.Second)
	for time.Now().Before(deadline) {
		if _, err := testredis.Ping("tcp", s.Addr); err == nil {
			return nil // even after the reply LOADING: a test needs a server in that state
		}
		time.Sleep(5 * time.Millisecond) // a process of its own: there is nothing to wait on
	}
	log, _ := os.ReadFile(filepath.Join(s.Dir, "log"))
	s.Kill()
	return fmt.Errorf("redis-server at %s did not come up: %s", s.Addr, log)
}

// Kill ends the process at once, as kill -9 does; start brings it back, empty.
func (s *Server) Kill() {
	if s.Cmd != nil && s.Cmd.Process != nil {
		s.Cmd.Process.Kill()
		s.Cmd.Wait()
		s.Cmd = nil
	}
}

// Pause stops the process, and resume continues it.
func (s *Server) Pause()  { _ = testenv.Suspend(s.Cmd.Process) }
func (s *Server) Resume() { _ = testenv.Resume(s.Cmd.Process) }

func (s *Server) URL() string { return "redis://" + s.Addr }

// Client starts a client of s that is closed at the end of the test.
func (s *Server) Client(t testing.TB, change ...func(*lockclient.Config)) *lockclient.Client {
	t.Helper()
	cfg := lockclient.Config{URL: s.URL(), Node: "node", PID: 7, Command: "test"}
	for _, f := range change {
		f(&cfg)
	}
	c, err := lockclient.Start(Accepting(cfg))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// Admin returns a plain go-redis client, to inspect Redis and to inject faults.
func (s *Server) Admin() *redis.Client { return s.AdminWith("") }

func (s *Server) AdminWith(password string) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: s.Addr, Password: password})
	s.T.Cleanup(func() { c.Close() })
	return c
}

// Since reports whether the server is of this version of Redis, such as "6.2", or
// a later one, or Valkey.
func (s *Server) Since(version string) bool {
	s.T.Helper()
	var major, minor, wantMajor, wantMinor int
	_, v, _ := strings.Cut(fmt.Sprint(s.Do("INFO", "server")), "redis_version:")
	if _, err := fmt.Sscanf(v, "%d.%d", &major, &minor); err != nil {
		s.T.Fatalf("read the server's version: %v", err)
	}
	if _, err := fmt.Sscanf(version, "%d.%d", &wantMajor, &wantMinor); err != nil {
		s.T.Fatal(err)
	}
	if major != wantMajor {
		return major > wantMajor
	}
	return minor >= wantMinor
}

// Need ends the test, loudly, when the server is older than version.
func (s *Server) Need(version string) {
	s.T.Helper()
	if !s.Since(version) {
		testenv.Unavailable(s.T, "redis-"+version, "the redis-server on the PATH is older than "+version)
	}
}

func (s *Server) Do(args ...any) any {
	s.T.Helper()
	v, err := s.Admin().Do(context.Background(), args...).Result()
	if err != nil {
		s.T.Fatalf("Redis command %v failed: %v", args, err)
	}
	return v
}

func Words(s []string) []any {
	a := make([]any, len(s))
	for i := range s {
		a[i] = s[i]
	}
	return a
}

// Await repeats command until its reply contains want.
func (s *Server) Await(want string, command ...any) {
	s.T.Helper()
	for deadline := time.Now().Add(time.Minute); !strings.Contains(fmt.Sprint(s.Do(command...)), want); {
		if time.Now().After(deadline) {
			s.T.Fatalf("the reply to %v still lacks %s after a minute", command, want)
		}
		time.Sleep(10 * time.Millisecond)
	}
}
