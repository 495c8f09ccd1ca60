package locate

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/restart"
	"github.com/peerhq/peer/internal/base/retry"
)

// AcrossRestart calls lookup, and repeats it while a restart of the agent explains its error. lookup
// should call Client each time, because the preferred address depends on whether the agent is up.
func (l *Locator) AcrossRestart(ctx context.Context, lookup func() error) error {
	end := time.Now().Add(restart.AgentWindow + restart.NoPeerWindow)
	for {
		err := lookup()
		if err == nil || !time.Now().Before(end) {
			return err
		}
		restarting := slices.ContainsFunc(l.sockets(), func(socket string) bool { return restartExplains(err, socket) })
		if !restarting {
			return err
		}
		if !retry.Sleep(ctx, restart.Pause) {
			return context.Cause(ctx)
		}
	}
}

// restartExplains reports whether err is likely to come from a restart of the agent at socket.
func restartExplains(err error, socket string) bool {
	if _, ok := errors.AsType[*api.UnreachableError](err); ok {
		down := restart.NoListener(err) || restart.ConnectionCut(err)
		return down && restart.RanRecently(socket)
	}
	p, ok := errors.AsType[*api.Problem](err)
	if !ok {
		return false
	}
	switch p.Kind() {
	case api.KindNotJoined:
		return inTransitionOrGone(socket, restart.AgentWindow)
	case api.KindNoPeers, api.KindNoMatch, api.KindNoOwner:
		return restart.InTransition(socket, restart.NoPeerWindow)
	}
	return false
}

// inTransitionOrGone allows for a leaving agent that has removed its socket since it responded.
func inTransitionOrGone(socket string, limit time.Duration) bool {
	if restart.InTransition(socket, limit) {
		return true
	}
	_, err := os.Stat(socket)
	return errors.Is(err, fs.ErrNotExist) && restart.RanRecently(socket)
}

// sockets returns the paths of the unix sockets at which Client looks for the agent.
func (l *Locator) sockets() (paths []string) {
	addrs := []string{cmp.Or(l.Addr, l.envAddr())}
	if addrs[0] == "" {
		addrs = l.configuredSockets()
	}
	for _, addr := range addrs {
		path := strings.TrimPrefix(strings.TrimPrefix(addr, "unix:"), "//")
		if strings.HasPrefix(path, "/") {
			paths = append(paths, path)
		}
	}
	return paths
}

func (l *Locator) configuredSockets() []string {
	path, _ := l.configPath()
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil // a pipe can be read only once, so a second attempt could reach another agent
	}
	cfg, _ := l.readAgentConfig() // Client reports the error
	if cfg.HTTP.Socket == "none" {
		return nil
	}
	if addr := socketAddr(cfg.HTTP.Socket); addr != "" {
		return []string{addr}
	}
	return defaultSockets(cfg.Name)
}
