//go:build unix

package locate

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/restart"
)

func TestCallIsRetriedOnlyWhileTheAgentMayBeRestarting(t *testing.T) {
	refused := &api.UnreachableError{Err: syscall.ECONNREFUSED}
	notJoined := api.KindNotJoined.Problem("", "")
	noMatch := api.KindNoMatch.Problem("", "")
	for name, tc := range map[string]struct {
		err            error
		addr, config   string
		removed        bool // the socket is gone
		up, down, want time.Duration
	}{
		"restart":             {err: refused, up: time.Hour, down: time.Second, want: 4 * time.Second},
		"killed mid-request":  {err: &api.UnreachableError{Err: io.EOF}, want: 5 * time.Second},
		"outage":              {err: refused, down: 5 * time.Second},
		"TCP address":         {err: refused, addr: "127.0.0.1:1"},
		"custom port":         {err: refused, config: "http: {addr: '127.0.0.1:1'}", want: 5 * time.Second},
		"no socket":           {err: refused, config: "http: {socket: none}"},
		"other socket":        {err: refused, config: "http: {socket: /nonexistent/a.sock}"},
		"missing token file":  {err: os.ErrNotExist},
		"joining":             {err: notJoined, up: 2 * time.Second, want: 3 * time.Second},
		"just left":           {err: notJoined, removed: true, want: 5 * time.Second},
		"unjoined for long":   {err: notJoined, up: time.Hour},
		"not announced again": {err: noMatch, up: time.Second, want: 500 * time.Millisecond},
		"no such service":     {err: noMatch, up: 2 * time.Second},
	} {
		dir := t.TempDir()
		t.Setenv("XDG_RUNTIME_DIR", dir)
		synctest.Test(t, func(t *testing.T) {
			check := func(err error) {
				if err != nil {
					t.Fatal(err)
				}
			}
			l := &Locator{Addr: tc.addr, ConfigFile: filepath.Join(dir, "peer.yaml")}
			check(os.WriteFile(l.ConfigFile, []byte(tc.config), 0o600))
			socket := filepath.Join(dir, "peer", "peer.sock")
			check(os.Mkdir(filepath.Dir(socket), 0o755))
			if !tc.removed {
				check(os.WriteFile(socket, nil, 0o600))
				check(os.Chtimes(socket, time.Now(), time.Now()))
			}
			time.Sleep(tc.up)
			check(restart.MarkAlive(socket))
			time.Sleep(tc.down)
			began := time.Now()
			err := l.AcrossRestart(t.Context(), func() error { return tc.err })
			if !errors.Is(err, tc.err) || time.Since(began) != tc.want {
				t.Errorf("%s: AcrossRestart returned %v after %v, want the call's error after %v", name, err, time.Since(began), tc.want)
			}
		})
	}
}
