package registry

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// runScenario runs steps on a host with the service s, which must be named web. Each step is a
// duration to wait, a health status to report, an event, or =HEALTH to check the announced health.
func runScenario(t *testing.T, s Service, steps string) {
	synctest.Test(t, func(t *testing.T) {
		disk := newDisk()
		var fixed []Service
		if s.FromConfig {
			fixed = append(fixed, s)
		}
		boot := "first"
		r := openRegistryInBoot(t, boot, disk, fixed...)
		if !s.FromConfig {
			mustRegister(t, r, s)
		}
		for i, step := range strings.Fields(steps) {
			var err error
			switch d, notDuration := time.ParseDuration(step); {
			case notDuration == nil:
				time.Sleep(d)
				synctest.Wait()
			case isHealth(step):
				err = r.ReportCheck(t.Context(), "web", api.PassRequest{Health: api.ServiceHealth(step)})
			case step == "register":
				mustRegister(t, r, s)
			case step == "deregister":
				err = r.Deregister(t.Context(), "web")
			case step == "reload":
				err = r.Configure(nil, fixed)
			case step == "stop":
				r.Stop()
			case step == "crash":
				r.Kill()
			case step == "start":
				r = openRegistryInBoot(t, boot, disk, fixed...)
			case step == "reboot":
				boot += "'"
			case step == "version-1":
				rest, ok := strings.CutPrefix(disk.file(reportsFileName), `{"schema":"peer.ttl-reports/v1","version":2,"node":"a","boot":"first",`)
				if !ok {
					t.Fatalf("reports.json is not in version 2: %s", rest)
				}
				err = disk.WriteFile(reportsFileName, []byte(`{"schema":"peer.ttl-reports/v1","node":"a",`+rest))
			case step == "full":
				disk.fail(syscall.ENOSPC)
			case step == "free":
				disk.fail(nil)
			case step == "damage":
				err = disk.WriteFile(reportsFileName, []byte("{"))
			default:
				got := "=gone"
				for _, x := range r.Announcement().Services {
					got = "=" + x.Health
				}
				if got != step {
					t.Fatalf("script %s: instance state at step %d = %s, want %s", steps, i+1, got, step)
				}
			}
			if err != nil {
				t.Fatalf("script %s: step %d failed: %v", steps, i+1, err)
			}
		}
	})
}

func TestUnhealthyInstanceExpires(t *testing.T) {
	s := ttlService("web", time.Minute)
	s.ExpireAfter = 10 * time.Minute
	for _, steps := range []string{
		"9m59s =critical 2s =gone stop start =gone",
		"passing 10m59s =critical 2s =gone",
		"9m warning 9m =critical passing 9m critical 1m =critical 1m1s =gone",
		"9m register 9m =critical 2m =gone register =critical",
		"9m stop 1h start 9m =critical 2m =gone",
		"full 11m =gone free 1m crash start =gone",
	} {
		runScenario(t, s, steps)
	}
	s.FromConfig = true
	runScenario(t, s, "9m reload =critical 2m =gone reload =gone 1h passing =passing 10m =critical 2m =gone")
}

func TestInvalidExpirySettingIsRejected(t *testing.T) {
	for want, reg := range map[string]api.Registration{
		"needs a check or a ttl": {Port: 1, ExpireAfterMS: 5000},
		"999ms: want 1s":         {Port: 1, ExpireAfterMS: 999, Check: &api.ServiceCheck{TTLMS: 1000}},
		"-1s: want 1s":           {Port: 1, ExpireAfterMS: -1000, Check: &api.ServiceCheck{TTLMS: 1000}},
		"want 1s to 8760h":       {Port: 1, ExpireAfterMS: 1 << 62, Check: &api.ServiceCheck{TTLMS: 1000}},
	} {
		if errs := FromAPI("web", reg).Validate(true); len(errs) != 1 || errs[0].Field != "expire_after" || !strings.Contains(errs.Error(), want) {
			t.Errorf("Validate = %v, want one expire_after error with %q", errs, want)
		}
	}
}

func TestHealthyTTLReportEndsWithItsBoot(t *testing.T) {
	s := ttlService("web", 10*time.Minute)
	for _, steps := range []string{
		"passing stop reboot start =critical stop start =critical passing stop start =passing",
		"warning 1s crash reboot start =critical crash start =critical",
		"passing stop version-1 reboot start =passing",
	} {
		runScenario(t, s, steps)
	}
	s.Checks[0].Initial = "passing"
	runScenario(t, s, "critical stop reboot start =critical")
}

func TestTTLReportsSurviveAgentRestart(t *testing.T) {
	s := ttlService("web", 10*time.Minute)
	for _, steps := range []string{
		"passing stop 4m start =passing 5m59s =passing 2s =critical",
		"warning 1s crash start =warning 1m crash start =warning 9m =critical",
		"passing stop 10m1s start =critical",
		"passing 10s passing stop start 9m59s =passing",
		"passing 9m passing 31s crash start 9m28s =passing 2s =critical",
		"passing 1s critical 1s crash start =critical",
		"passing 1s stop damage start =critical passing stop start =passing",
		"full passing 1s free 31s crash start =passing",
	} {
		s.FromConfig = false
		runScenario(t, s, steps)
		s.FromConfig = true
		runScenario(t, s, steps)
	}
	runScenario(t, ttlService("web", time.Hour), "passing 1s deregister register 1s crash start =critical")
}

func TestHeartbeatWritesAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newDisk()
		r := openRegistry(t, disk, ttlService("a", time.Minute), ttlService("b", time.Minute))
		for i := range 600 {
			for _, name := range []string{"a", "b"} {
				if err := r.ReportCheck(t.Context(), name, api.PassRequest{Output: fmt.Sprint(i)}); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Second)
		}
		r.Kill()
		if disk.writes < 19 || disk.writes > 22 {
			t.Errorf("the state file was written %d times for 1,200 heartbeats in ten minutes, want once every 30s", disk.writes)
		}
	})
}
