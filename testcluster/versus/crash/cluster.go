//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// A cluster owns the processes and files of one row. Its first error cancels ctx, which kills the
// processes.
type cluster struct {
	ctx       context.Context
	fail      context.CancelCauseFunc
	dir       string
	log       *os.File
	hosts     []host
	processes sync.WaitGroup
}

// A host has the base URLs of one agent.
type host struct {
	registerURL string // the product's own API
	queryURL    string // Consul's API
}

func newCluster(ctx context.Context) (*cluster, error) {
	dir, err := os.MkdirTemp("", "versus-crash-")
	if err != nil {
		return nil, err
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		return nil, err
	}
	ctx, fail := context.WithCancelCause(ctx)
	return &cluster{ctx: ctx, fail: fail, dir: dir, log: log}, nil
}

// close kills all processes. After an error it keeps the files, and adds the name of the log.
func (c *cluster) close(err error) error {
	c.fail(nil)
	c.processes.Wait()
	c.log.Close()
	if err != nil {
		return fmt.Errorf("%w; see %s", err, c.log.Name())
	}
	return os.RemoveAll(c.dir)
}

// start starts a process. The cluster fails if the process exits by itself.
func (c *cluster) start(binary string, args ...string) (*os.Process, error) {
	cmd := exec.CommandContext(c.ctx, binary, args...)
	cmd.Env = testenv.CleanEnv()
	cmd.Stdout = c.log
	cmd.Stderr = c.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	c.processes.Go(func() {
		_ = cmd.Wait()
		if cmd.ProcessState.Exited() {
			c.fail(fmt.Errorf("%s: %v", args[0], cmd.ProcessState))
		}
	})
	return cmd.Process, nil
}

// startAgents starts the agents, and waits until each one lists all hosts.
func (c *cluster) startAgents(binary string, consul bool) error {
	configure := peerAgent
	if consul {
		configure = consulAgent
	}
	seedPort := testenv.FreePort()
	for i := range hostCount {
		gossipPort := seedPort
		if i > 0 {
			gossipPort = testenv.FreePort()
		}
		name := fmt.Sprint("host", i)
		h, args := configure(name, filepath.Join(c.dir, name), gossipPort, seedPort)
		if _, err := c.start(binary, args...); err != nil {
			return err
		}
		c.hosts = append(c.hosts, h)
	}
	_, _, err := c.awaitAll("/v1/catalog/nodes?", hostCount)
	return err
}

func peerAgent(name, dataDir, gossipPort, seedPort string) (host, []string) {
	httpAddr := "127.0.0.1:" + testenv.FreePort()
	consulAddr := "127.0.0.1:" + testenv.FreePort()
	return host{registerURL: "http://" + httpAddr, queryURL: "http://" + consulAddr}, []string{
		"agent", "--config", os.DevNull, "--name", name, "--data-dir", dataDir, "--socket", "none",
		"--bind", "127.0.0.1:" + gossipPort, "--join", "127.0.0.1:" + seedPort, "--http", httpAddr, "--consul", consulAddr,
	}
}

// consulAgent makes the seed the server. It avoids -dev, which changes the timing of gossip.
func consulAgent(name, dataDir, gossipPort, seedPort string) (host, []string) {
	httpPort := testenv.FreePort()
	args := []string{
		"agent", "-node", name, "-data-dir", dataDir, "-bind", "127.0.0.1", "-hcl", "disable_update_check = true",
		"-hcl", fmt.Sprintf("ports { serf_lan = %s, http = %s, server = %s, serf_wan = -1, dns = -1 }", gossipPort, httpPort, testenv.FreePort()),
	}
	if gossipPort == seedPort {
		args = append(args, "-server", "-bootstrap")
	} else {
		args = append(args, "-retry-join", "127.0.0.1:"+seedPort, "-retry-interval", "1s")
	}
	url := "http://127.0.0.1:" + httpPort
	return host{registerURL: url, queryURL: url}, args
}
