//go:build linux

package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

const (
	hostCount = 3
	// stepTimeout is several times the longest wait here, which is for a lock after a failover.
	stepTimeout = 150 * time.Second
)

// A site is three hosts on a bridge of their own. Each host is a network namespace and a directory.
// This process can reach them all. After its first error, a site's methods do nothing.
type site struct {
	id      int
	dir     string
	clients []io.Closer
	err     error
}

var lastSiteID atomic.Int32

func newSite() *site {
	s := &site{id: int(lastSiteID.Add(1))}
	s.dir, s.err = os.MkdirTemp("", "versus-failover-")
	s.run(fmt.Sprintf("ip link add site%[1]d up type bridge; ip addr add 10.%[1]d.0.9/24 dev site%[1]d", s.id))
	for host := range hostCount {
		s.run(fmt.Sprintf(`mkdir %[1]s/%[2]s; ip netns add %[2]s
			ip link add %[2]s up master site%[3]d type veth peer name eth0 netns %[2]s
			ip -n %[2]s addr add %[4]s/24 dev eth0; ip -n %[2]s link set eth0 up; ip -n %[2]s link set lo up`,
			s.dir, s.name(host), s.id, s.ip(host)))
	}
	return s
}

// name is the name of a host's namespace, directory and cable.
func (s *site) name(host int) string { return fmt.Sprintf("s%dh%d", s.id, host) }

func (s *site) ip(host int) string { return fmt.Sprintf("10.%d.0.%d", s.id, host+1) }

// do calls step, and keeps its error.
func (s *site) do(step func() error) {
	if s.err == nil {
		s.err = step()
	}
}

// run runs a script outside the hosts.
func (s *site) run(script string) { s.do(func() error { return shell(script) }) }

// start starts a script in the directory of a host.
func (s *site) start(host int, script string) {
	if s.err != nil {
		return
	}
	cmd := exec.Command("ip", "netns", "exec", s.name(host), "sh", "-c", "exec >>log 2>&1; "+script)
	cmd.Dir = filepath.Join(s.dir, s.name(host))
	cmd.Env = append(testenv.CleanEnv(), "PEER_CONFIG="+os.DevNull)
	s.err = cmd.Start()
	if s.err == nil {
		go func() { _ = cmd.Wait() }() // ends when close kills the process
	}
}

// await waits until condition holds.
func (s *site) await(what string, condition func() bool) {
	for end := time.Now().Add(stepTimeout); s.err == nil && !condition(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(end) {
			s.err = errors.New("timed out waiting for " + what)
		}
	}
}

// awaitScript waits until a script succeeds outside the hosts.
func (s *site) awaitScript(script string) {
	s.await(script, func() bool { return shell(script) == nil })
}

func (s *site) cutCable(host int) { s.run("ip link set " + s.name(host) + " down") }

// kill kills a host's processes. Some of them may exit by themselves meanwhile.
func (s *site) kill(host int) { _ = shell("kill -9 $(ip netns pids " + s.name(host) + ")") }

// close kills all processes, and returns the first error. It then keeps the hosts' logs.
func (s *site) close() error {
	for _, client := range s.clients {
		_ = client.Close() // its server may be gone
	}
	for host := range hostCount {
		s.kill(host)
	}
	if s.err != nil {
		return fmt.Errorf("%w; see %s", s.err, s.dir)
	}
	return os.RemoveAll(s.dir)
}

func shell(script string) error {
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", script, err, strings.TrimSpace(string(out)))
	}
	return nil
}
