//go:build linux

package main

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hashicorp/serf/client"
)

// serfAgent is serf's agent with its LAN profile. It is polled over its RPC port.
type serfAgent struct{ binary, dir string }

func (p serfAgent) name() string       { return "serf" }
func (p serfAgent) failedMark() string { return "EventMemberFailed:" }
func (p serfAgent) aliveMark() string  { return "EventMemberJoin:" }
func (p serfAgent) change() string     { return `EventMember(?:Join|Failed): (\S+)` }

func (p serfAgent) command(s spec) (*exec.Cmd, error) {
	args := []string{
		"agent", "-node=" + s.Name, "-bind=" + net.JoinHostPort(s.Host, gossipPort),
		"-rpc-addr=" + net.JoinHostPort(s.Host, rpcPort), "-profile=lan", "-log-level=info",
	}
	if s.Debug {
		args[len(args)-1] = "-log-level=debug"
	}
	if s.Seed != "" {
		args = append(args, "-retry-join="+net.JoinHostPort(s.Seed, gossipPort))
	}
	if s.Data != "" {
		args = append(args, "-snapshot="+s.Data+"/snapshot")
	}
	if s.Key != "" {
		file := filepath.Join(p.dir, s.Name+".keyring")
		if err := writeOnce(file, `["`+s.Key+`"]`); err != nil {
			return nil, err
		}
		args = append(args, "-keyring-file="+file)
	}
	return exec.Command(p.binary, args...), nil
}

func (p serfAgent) watch(s spec) viewer {
	return &serfViewer{addr: net.JoinHostPort(s.Host, rpcPort)}
}

type serfViewer struct {
	addr   string
	client *client.RPCClient
}

func (v *serfViewer) waits() bool { return false }

func (v *serfViewer) close() {
	if v.client != nil {
		_ = v.client.Close()
		v.client = nil
	}
}

func (v *serfViewer) connect(ctx context.Context) error {
	if err := ctx.Err(); err != nil || v.client != nil {
		return err
	}
	c, err := client.ClientFromConfig(&client.Config{Addr: v.addr, Timeout: 2 * time.Second})
	if err != nil {
		return err
	}
	v.client = c
	return nil
}

func (v *serfViewer) count(ctx context.Context) (int, error) {
	if err := v.connect(ctx); err != nil {
		return 0, err
	}
	stats, err := v.client.Stats()
	if err != nil {
		v.close()
		return 0, err
	}
	count := 0
	for name, sign := range map[string]int{"members": 1, "failed": -1, "left": -1} {
		n, err := strconv.Atoi(stats["serf"][name])
		if err != nil {
			return 0, fmt.Errorf("read serf's count of %s: %w", name, err)
		}
		count += sign * n
	}
	return count, nil
}

func (v *serfViewer) view(ctx context.Context, of string, _ bool) (view, error) {
	if err := v.connect(ctx); err != nil {
		return nil, err
	}
	members, err := v.client.MembersFiltered(nil, "", of)
	if err != nil {
		v.close()
		return nil, err
	}
	var out view
	for _, m := range members {
		s := seen{Name: m.Name, Host: m.Addr.String(), State: m.Status}
		if s.State == "leaving" {
			s.State = suspect // out of rotation
		}
		out = append(out, s)
	}
	return out, nil
}
