package doctor

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

func TestDoctorChecksListenerAtAnnouncedAddress(t *testing.T) {
	const public, private, loopback = "203.0.113.1", "10.0.0.1", "127.0.0.1"
	own := []netip.Addr{netip.MustParseAddr(loopback), netip.MustParseAddr(private), netip.MustParseAddr(public)}
	for name, c := range map[string]struct {
		instance      api.Service
		open          string
		closed        error // the error of a dial to any other address
		finding, note string
	}{
		"at its address":     {instance: api.Service{Addr: public}, open: public, closed: syscall.ECONNREFUSED},
		"on another network": {instance: api.Service{Addr: public}, open: private, closed: syscall.ECONNREFUSED, finding: "or announce " + private},
		"on loopback":        {instance: api.Service{Addr: public}, open: loopback, closed: syscall.ECONNREFUSED, finding: "--local"},
		"nowhere":            {instance: api.Service{Addr: public}, closed: syscall.ECONNREFUSED, note: public + ":80, where nothing accepts TCP"},
		"no answer":          {instance: api.Service{Addr: public}, open: private, closed: context.DeadlineExceeded},
		"drained":            {instance: api.Service{Addr: public, Draining: true}, open: private, closed: syscall.ECONNREFUSED},
		"critical":           {instance: api.Service{Addr: public, Health: api.HealthCritical}, open: private, closed: syscall.ECONNREFUSED},
		"on another host":    {instance: api.Service{Addr: "10.0.0.2"}, open: private, closed: syscall.ECONNREFUSED},
	} {
		t.Run(name, func(t *testing.T) {
			dial := func(_ context.Context, _, addr string) (net.Conn, error) {
				if !slices.Contains(own, netip.MustParseAddrPort(addr).Addr()) {
					t.Errorf("the listener check dialled %s, want only this host's addresses dialled", addr)
				}
				if addr != c.open+":80" {
					return nil, &net.OpError{Op: "dial", Err: c.closed}
				}
				conn, _ := net.Pipe()
				return conn, nil
			}
			c.instance.Port = 80
			var d diagnosis
			listenerChecker{dial: dial, hostAddrs: own}.check(t.Context(), &d, []api.Service{c.instance})
			if (len(d.Findings) == 0) != (c.finding == "") || !strings.Contains(fmt.Sprint(d.Findings), c.finding) {
				t.Errorf("findings of the listener check = %v, want %q (empty means none)", d.Findings, c.finding)
			}
			if (len(d.Notes) == 0) != (c.note == "") || !strings.Contains(fmt.Sprint(d.Notes), c.note) {
				t.Errorf("notes of the listener check = %v, want %q (empty means none)", d.Notes, c.note)
			}
		})
	}
}
