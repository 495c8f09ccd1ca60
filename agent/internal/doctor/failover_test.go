package doctor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
)

func TestMissingFailoverIsAProblemOnlyWithThreeServers(t *testing.T) {
	broken := lockclient.Forecast{Problem: "too few votes", Fix: "reset"}
	for _, tt := range []struct {
		servers             int
		forecast            lockclient.Forecast
		findings, attention int
	}{
		{3, broken, 1, 0},
		{2, broken, 0, 1},
		{0, broken, 0, 1},
		{3, lockclient.Forecast{Survives: true}, 0, 0},
		{3, lockclient.Forecast{Notes: []string{"not checked"}}, 0, 0},
	} {
		d := new(diagnosis)
		d.checkFailover(tt.servers, tt.forecast)
		attention := 0
		for _, note := range d.Notes {
			if note.Warning {
				attention++
			}
		}
		if len(d.Findings) != tt.findings || attention != tt.attention {
			t.Errorf("with %d servers and %+v: findings = %v, notes = %v; want %d findings and %d notes that need attention",
				tt.servers, tt.forecast, d.Findings, d.Notes, tt.findings, tt.attention)
		}
	}
}

func TestFindingNamesTheMissingServerOrTheConnectedOnes(t *testing.T) {
	s := lockclient.Server{Term: lockclient.Term{Began: time.Now().Add(-time.Hour), Replicas: 1}, Replicas: []lockclient.Replica{{Addr: "b:6379"}}}
	for want, forecast := range map[string]lockclient.Forecast{
		"c:6379 does not respond": {Missing: []string{"c:6379 does not respond"}},
		"is connected to b:6379":  {},
	} {
		d := new(diagnosis)
		d.checkMajority(lockclient.Config{MajorityOf: 3}, s, forecast)
		if got := fmt.Sprint(d.Findings); !strings.Contains(got, want) {
			t.Errorf("findings = %s, want %q", got, want)
		}
	}
}

func TestGuessedProblemSaysMightNot(t *testing.T) {
	for guessed, want := range map[bool]string{false: "would not return", true: "might not return"} {
		d := new(diagnosis)
		d.checkFailover(3, lockclient.Forecast{Problem: "too few votes", Guessed: guessed})
		if got := fmt.Sprint(d.Findings); !strings.Contains(got, want) {
			t.Errorf("findings = %s, want %q", got, want)
		}
	}
}

func TestDoctorRepeatsTheAgentsAdviceForAStoppedRedis(t *testing.T) {
	d := diagnosis{agentRedisError: &lockclient.UnavailableError{Addr: "a:6379", Cause: lockclient.CauseRefused, Fix: "start it"}}
	for addr, want := range map[string]string{"a:6379": "start it", "b:6379": "check bind"} {
		got := d.fixFor(&lockclient.UnavailableError{Addr: addr, Cause: lockclient.CauseRefused, Fix: "check bind"}, lockclient.Forecast{})
		if got != want {
			t.Errorf("the fix for %s = %q, want %q", addr, got, want)
		}
	}
}
