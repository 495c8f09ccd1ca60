//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// workerScript is the bash script that runs for each shard. It logs its start and its end with
// builtins only, and in between blocks on a pipe to which no process writes.
const workerScript = `log() { echo "$1 $PEER_SHARD $HOST ${EPOCHREALTIME//[.,]}" >>events; }
trap 'log stop; exit' TERM; log start; read <>pipe`

// A cluster is a Redis server and several simulated hosts on loopback. Each host runs an agent and
// a candidate, which is a `peer elect --shards` process.
type cluster struct {
	ctx           context.Context
	binary, dir   string
	shards, hosts int
	candidates    []*exec.Cmd
	started       []*exec.Cmd
}

// withCluster starts a cluster, calls f when the shards are spread evenly, and stops all processes
// afterwards.
func withCluster(ctx context.Context, binary string, shards, hosts int, f func(*cluster) error) error {
	binary, err := exec.LookPath(binary)
	if err != nil {
		return err
	}
	c := &cluster{ctx: ctx, shards: shards, hosts: hosts}
	c.binary, err = filepath.Abs(binary)
	if err != nil {
		return err
	}
	c.dir, err = os.MkdirTemp("", "peer-shards-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(c.dir)
	defer c.stop()
	if err := c.start(); err != nil {
		return err
	}
	return f(c)
}

func (c *cluster) start() error {
	if err := syscall.Mkfifo(filepath.Join(c.dir, "pipe"), 0o600); err != nil {
		return err
	}
	redis := exec.Command("redis-server", "--port", "0", "--unixsocket", "redis.sock", "--save", "")
	redis.Dir = c.dir
	if err := c.spawn(redis); err != nil {
		return err
	}
	var seeds []string
	for host := range c.hosts {
		bind, err := freeAddr()
		if err != nil {
			return err
		}
		args := []string{"agent", "--name", fmt.Sprint("h", host), "--bind", bind, "--gossip-insecure", "--http", "none", "--socket", c.socket(host)}
		if err := c.spawn(c.peerCommand(host, append(args, seeds...)...)); err != nil {
			return err
		}
		seeds = append(seeds, "--join", bind)
		candidate := c.peerCommand(host, "elect", "--shards", fmt.Sprint(c.shards), "work", "--", "bash", "-c", workerScript)
		if err := c.spawn(candidate); err != nil {
			return err
		}
		c.candidates = append(c.candidates, candidate)
	}
	return c.awaitSpread(c.hosts)
}

func freeAddr() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer l.Close()
	return l.Addr().String(), nil
}

func (c *cluster) socket(host int) string { return filepath.Join(c.dir, fmt.Sprint(host, ".sock")) }

func (c *cluster) peerCommand(host int, args ...string) *exec.Cmd {
	cmd := exec.Command(c.binary, args...)
	cmd.Dir = c.dir
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), fmt.Sprint("HOST=", host), "PEER_CONFIG=" + os.DevNull, "PEER_DATA_DIR=none",
		"PEER_REDIS_URL=unix://" + filepath.Join(c.dir, "redis.sock"),
	}
	if args[0] != "agent" {
		cmd.Env = append(cmd.Env, "PEER_HTTP_ADDR=unix://"+c.socket(host))
	}
	return cmd
}

func (c *cluster) spawn(cmd *exec.Cmd) error {
	if err := cmd.Start(); err != nil {
		return err
	}
	c.started = append(c.started, cmd)
	return nil
}

func (c *cluster) stop() {
	// The candidates stop first, because they need Redis and the agents to shut down.
	for _, group := range [][]*exec.Cmd{c.candidates, c.started} {
		for _, cmd := range group {
			cmd.Process.Signal(syscall.SIGTERM)
		}
		for _, cmd := range group {
			cmd.Wait()
		}
	}
}

// runAndAwaitSpread runs a peer command, such as drain, on a host, and then calls awaitSpread.
func (c *cluster) runAndAwaitSpread(host int, command string, hosts int) error {
	if out, err := c.peerCommand(host, command).CombinedOutput(); err != nil {
		return fmt.Errorf("peer %s: %w: %s", command, err, out)
	}
	return c.awaitSpread(hosts)
}

// awaitSpread waits until all shards run, spread evenly over the given number of hosts.
func (c *cluster) awaitSpread(hosts int) error {
	deadline := time.Now().Add(3 * time.Minute)
	for {
		running := map[int]int{}
		total := 0
		for _, e := range c.events() {
			change := -1
			if e.starts {
				change = 1
			}
			running[e.host] += change
			total += change
		}
		counts := slices.DeleteFunc(slices.Sorted(maps.Values(running)), func(n int) bool { return n == 0 })
		if total == c.shards && len(counts) == hosts && counts[hosts-1]-counts[0] <= 1 {
			return nil
		}
		if err := c.ctx.Err(); err != nil {
			return err
		}
		if time.Now().After(deadline) {
			return errors.New("the shards are not spread evenly: " + fmt.Sprint(running))
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// An event is the start or the end of a worker.
type event struct {
	starts      bool
	shard, host int
	at          time.Time
}

func (c *cluster) events() []event {
	text, _ := os.ReadFile(filepath.Join(c.dir, "events")) // missing before the first start
	var events []event
	for line := range strings.Lines(string(text)) {
		var e event
		var kind string
		var micros int64
		if _, err := fmt.Sscan(line, &kind, &e.shard, &e.host, &micros); err == nil {
			e.starts = kind == "start"
			e.at = time.UnixMicro(micros)
			events = append(events, e)
		}
	}
	return events
}
