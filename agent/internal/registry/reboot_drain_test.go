package registry

import (
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
)

func TestWhichDrainsOutlastARestartAndAReboot(t *testing.T) {
	ordinary := api.DrainRequest{Draining: true, Reason: "repair"}
	forReboot := api.DrainRequest{Draining: true, Reason: "reboot", UntilReboot: true}
	for name, tt := range map[string]struct {
		requests                  []api.DrainRequest
		afterRestart, afterReboot string
	}{
		"ordinary":                    {[]api.DrainRequest{ordinary}, "repair", "repair"},
		"for a reboot":                {[]api.DrainRequest{forReboot}, "reboot", ""},
		"a reboot during a repair":    {[]api.DrainRequest{ordinary, forReboot}, "repair", "repair"},
		"a repair instead":            {[]api.DrainRequest{forReboot, ordinary}, "repair", "repair"},
		"a repair after it has ended": {[]api.DrainRequest{forReboot, {}, ordinary}, "repair", "repair"},
	} {
		t.Run(name, func(t *testing.T) {
			disk := newDisk()
			// run starts an agent during boot, and returns the reason for the drain that it has found.
			run := func(boot string, requests ...api.DrainRequest) string {
				r := Open(Config{Node: "a", DataDir: "/data", FS: disk, Logger: hclog.NewNullLogger(), boot: boot})
				r.stop = func() {}
				defer r.Close()
				reason, _ := r.HostDrain()
				for _, q := range requests {
					if _, err := r.Drain("", q); err != nil {
						t.Fatal(err)
					}
				}
				return reason
			}
			run("first", tt.requests...)
			if got := run("first"); got != tt.afterRestart {
				t.Errorf("after a restart, the drain is %q, want %q", got, tt.afterRestart)
			}
			if got := run("second", ordinary); got != tt.afterReboot {
				t.Errorf("after a reboot, the drain is %q, want %q", got, tt.afterReboot)
			}
			if got := run("third"); got != ordinary.Reason {
				t.Errorf("a later drain is %q after a reboot, want it kept", got)
			}
		})
	}
}
