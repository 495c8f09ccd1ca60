//go:build unix

package watch

import (
	"bytes"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

// A large input does not block peer, whether or not COMMAND reads it.
func TestLargeStdinForCommandDoesNotBlockWatch(t *testing.T) {
	body := bytes.Repeat([]byte("x"), 1<<20)
	for _, read := range []bool{true, false} {
		in, err := openStdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		in.feed(body)
		if read {
			var got bytes.Buffer
			if _, err := got.ReadFrom(in.r); err != nil || !bytes.Equal(got.Bytes(), body) {
				t.Errorf("read %d bytes, %v, want the input of %d bytes", got.Len(), err, len(body))
			}
		}
		in.close()
	}
}

// A change of a measurement, such as the load, does not run COMMAND again.
func TestWatchDoesNotRerunCommandWhenOnlyMetricsChange(t *testing.T) {
	t.Parallel()
	one := 0.1
	other := 0.2
	first := api.ServiceInstance{Node: "a", Port: 80, Load: &one, RTTMS: &one, Local: &api.LocalService{}}
	for change, edit := range map[string]func(*api.ServiceInstance){
		"load":         func(i *api.ServiceInstance) { i.Load = &other },
		"no load":      func(i *api.ServiceInstance) { i.Load = nil },
		"round trip":   func(i *api.ServiceInstance) { i.RTTMS = &other },
		"check result": func(i *api.ServiceInstance) { i.Local = &api.LocalService{Check: &api.CheckStatus{Output: "ok"}} },
		"port, runs":   func(i *api.ServiceInstance) { i.Port++ },
		"weight, runs": func(i *api.ServiceInstance) { i.Weight++ },
	} {
		s := &triggerQueue{changed: make(chan struct{}, 2)}
		second := first
		edit(&second)
		for _, i := range []api.ServiceInstance{first, second} {
			if err := s.putService(api.ServiceGroup{Name: "web", Instances: []api.ServiceInstance{i}}); err != nil {
				t.Fatal(err)
			}
		}
		if runs := len(s.changed) == 2; runs != strings.HasSuffix(change, ", runs") {
			t.Errorf("%s: COMMAND runs again = %v, want %v", change, runs, !runs)
		}
	}
}

func TestWatchReportsMissedEvents(t *testing.T) {
	const behind = "this watch fell too far behind the agent"
	reset := func(instance string, seq uint64, missed ...api.EventType) api.Event {
		return api.Event{Type: api.EventReset, Instance: instance, Seq: seq, Missed: missed}
	}
	gaps := gapDetector{position: api.EventID{Instance: "a", Seq: 10}}
	for _, step := range []struct {
		name  string
		event api.Event
		want  string
	}{
		{"before the watch", reset("a", 10, api.EventUser), ""},
		{"only lock events", reset("a", 20, api.EventLockAcquired), ""},
		{"user events", reset("a", 30, api.EventLockAcquired, api.EventUser), behind},
		{"the same backlog", reset("a", 40, api.EventUser), ""},
		{"caught up", api.Event{Type: api.EventUser, Instance: "a", Seq: 41}, ""},
		{"an agent that lists no types", reset("a", 50), behind},
		{"restart", reset("b", 0), "the agent restarted"},
	} {
		if got := gaps.observe(step.event); got != step.want {
			t.Errorf("%s: observe = %q, want %q", step.name, got, step.want)
		}
	}
}

func TestChangeOfHealthCauseTriggersNoRun(t *testing.T) {
	var service, members triggerQueue
	keys := map[string]bool{}
	for _, cause := range []string{"HTTP 503", "timed out"} {
		if err := service.putService(api.ServiceGroup{Instances: []api.ServiceInstance{{HealthCause: cause}}}); err != nil {
			t.Fatal(err)
		}
		if err := members.putMembers(api.Members{Members: []api.Member{{Services: []api.Service{{HealthCause: cause}}}}}); err != nil {
			t.Fatal(err)
		}
		for _, got := range []trigger{service.peek(), members.peek()} {
			keys[got.key] = true
			if !strings.Contains(string(got.body), cause) {
				t.Errorf("COMMAND's input = %s, want it to contain %q", got.body, cause)
			}
		}
	}
	if len(keys) != 2 {
		t.Errorf("trigger keys = %v, want one for the service and one for the members", keys)
	}
}
