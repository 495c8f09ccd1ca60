//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// peerAgent is peer's agent. It is observed with blocking reads of /v1/members, which add no
// polling delay and do not disturb an idle agent.
type peerAgent struct{ binary, dir string }

func (p peerAgent) name() string       { return "ours" }
func (p peerAgent) failedMark() string { return "state=failed" }
func (p peerAgent) aliveMark() string  { return "state=alive" }
func (p peerAgent) change() string     { return `member changed: member=(\S+)` }

func (p peerAgent) command(s spec) (*exec.Cmd, error) {
	args := []string{
		"agent", "--name", s.Name, "--bind", net.JoinHostPort(s.Host, gossipPort),
		"--socket", filepath.Join(p.dir, s.Name+".sock"), // the default one is shared with other runs
		"--http", net.JoinHostPort(s.Host, apiPort), "--http-insecure", "--log-level", "info",
	}
	if s.Debug {
		args[len(args)-1] = "debug"
	}
	if s.Seed != "" {
		args = append(args, "--join", net.JoinHostPort(s.Seed, gossipPort))
	}
	args = append(args, "--data-dir", cmp.Or(s.Data, "none"))
	if s.Key == "" {
		args = append(args, "--gossip-insecure")
	} else {
		file := filepath.Join(p.dir, s.Name+".key")
		if err := writeOnce(file, s.Key+"\n"); err != nil {
			return nil, err
		}
		args = append(args, "--encrypt-file", file)
	}
	return exec.Command(p.binary, args...), nil
}

// writeOnce writes a key file unless it exists, because an agent updates its own key file.
func writeOnce(file, text string) error {
	if _, err := os.Stat(file); err == nil {
		return nil
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return fmt.Errorf("write gossip key: %w", err)
	}
	return nil
}

func (p peerAgent) watch(s spec) viewer {
	c, err := api.NewClient("http://"+net.JoinHostPort(s.Host, apiPort), api.WithTimeout(5*time.Second))
	if err != nil {
		panic(err) // this program generated the address
	}
	return &peerViewer{client: c}
}

type peerViewer struct {
	client *api.Client
	index  uint64
}

func (v *peerViewer) waits() bool { return true }
func (v *peerViewer) close()      { v.client.Close() }

func (v *peerViewer) count(ctx context.Context) (int, error) {
	s, err := v.client.Status(ctx)
	return s.Cluster.Alive, err
}

func (v *peerViewer) view(ctx context.Context, of string, fresh bool) (view, error) {
	q := api.MembersQuery{Name: of}
	if !fresh {
		q.Index, q.Wait = v.index, time.Second
	}
	m, err := v.client.Members(ctx, q)
	if err != nil {
		v.index = 0 // the agent may have restarted
		return nil, err
	}
	v.index = m.Index
	var out view
	for _, p := range m.Members {
		host, _, _ := net.SplitHostPort(p.Addr)
		s := seen{Name: p.Name, Host: host, State: string(p.State)}
		if s.State == alive && !p.Eligible {
			s.State = suspect // a member with a name conflict is out of rotation
		}
		out = append(out, s)
	}
	return out, nil
}
