package sdnotify

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// A stateDriver drives a state in virtual time, as Unit does.
type stateDriver struct {
	*state
	t   *testing.T
	now time.Time
}

func newStateDriver(t *testing.T, cfg Config) *stateDriver {
	now := time.Unix(1e9, 0)
	cfg.Election = "mail"
	return &stateDriver{state: newState(cfg, 4*time.Second, now), t: t, now: now}
}

// expect advances the time by d, and checks the lines sent to systemd during that time.
func (s *stateDriver) expect(d time.Duration, want string) {
	s.t.Helper()
	var got []string
	for end := s.now.Add(d); ; {
		_ = s.sendDue(s.now, func(message string) error {
			got = append(got, strings.Split(strings.TrimSpace(message), "\n")...)
			return nil
		})
		next := s.now.Add(s.nextDelay(s.now))
		if next.After(end) {
			s.now = end
			break
		}
		s.now = next
	}
	if joined := strings.Join(got, "|"); joined != want {
		s.t.Fatalf("systemd got %q, want %q", joined, want)
	}
}

func (s *stateDriver) run(lock string) *command {
	c := &command{lock: lock, fence: 7}
	s.start(c, s.now)
	return c
}

func pings(n int) string { return strings.Repeat("|WATCHDOG=1", n)[1:] }

func TestFirstLeaderIsReadyWhenCommandSaysSo(t *testing.T) {
	s := newStateDriver(t, Config{})
	s.run("mail")
	s.expect(time.Hour, "STATUS=leads mail, fence 7|WATCHDOG=1")
	s.handleMessage("READY=1\nSTATUS=serving\n")
	s.expect(time.Hour, "READY=1|STATUS=leads mail, fence 7; serving")
	s.handleMessage("WATCHDOG=1")
	s.expect(time.Hour, pings(1))
}

func TestReadyAtStartOptionNotifiesWithoutWaitingForCommand(t *testing.T) {
	s := newStateDriver(t, Config{ReadyAtStart: true})
	s.run("mail")
	s.expect(0, "READY=1|STATUS=leads mail, fence 7|WATCHDOG=1")
}

func TestLeaderElectedLateWaitsForCommandToSendReady(t *testing.T) {
	s := newStateDriver(t, Config{})
	s.expect(5*time.Second, "STATUS=standby for mail|"+pings(6))
	s.run("mail")
	s.expect(time.Hour, "STATUS=leads mail, fence 7|WATCHDOG=1")
	s.handleMessage("READY=1")
	s.expect(0, "READY=1")
}

func TestStandbyWithNoKnownLeaderBecomesReadyAfterADelay(t *testing.T) {
	for _, tt := range []struct {
		cfg     Config
		status  string
		seconds int
	}{
		{Config{}, "standby for mail", 10},
		{Config{ReadyAtStart: true}, "standby for mail", 1},
		{Config{Shards: 2}, "runs none of 2 shards of mail", 1},
	} {
		s := newStateDriver(t, tt.cfg)
		s.expect(time.Duration(tt.seconds)*time.Second-1, "STATUS="+tt.status+"|"+pings(tt.seconds))
		s.expect(1, "READY=1|WATCHDOG=1")
	}
}

func TestWatchdogIsFedWhileANewLeadersCommandStarts(t *testing.T) {
	s := newStateDriver(t, Config{})
	s.setWaiting("b", "")
	s.expect(2*time.Second, "READY=1|STATUS=standby for mail: b leads|"+pings(3))
	c := s.run("mail")
	s.expect(time.Hour, "STATUS=leads mail, fence 7|"+pings(90))
	s.end(c, s.now)
	s.run("mail")
	s.handleMessage("WATCHDOG=1")
	s.expect(time.Hour, pings(1))
}

func TestLeaderThatYieldsLeavesTheUnitRunning(t *testing.T) {
	s := newStateDriver(t, Config{})
	c := s.run("mail")
	s.handleMessage("READY=1")
	s.expect(time.Minute, "READY=1|STATUS=leads mail, fence 7|WATCHDOG=1")
	const passed = "RELOADING=1\nWATCHDOG_USEC=8000000\nERRNO=2"
	if got := s.handleMessage("MAINPID=5\nSTOPPING=1\nNOTIFYACCESS=none\n" + passed); got != passed {
		t.Errorf("handleMessage forwarded %q, want %q", got, passed)
	}
	s.expect(4*time.Second, pings(3))
	s.end(c, s.now)
	s.expect(answerTimeout-1, "STATUS=standby for mail|"+pings(4))
	s.expect(1, "READY=1|WATCHDOG=1")
}

func TestStatusListsRunningShardsAndIgnoresWorkerStatus(t *testing.T) {
	s := newStateDriver(t, Config{Shards: 12})
	ten := s.run("mail/10")
	two := s.run("mail/2")
	if got := s.handleMessage("READY=1\nSTATUS=mine\nRELOADING=1\nSTOPPING=1"); got != "" {
		t.Errorf("handleMessage forwarded %q, want nothing", got)
	}
	s.expect(time.Minute, "READY=1|STATUS=runs 2 of 12 shards of mail: 2 10|WATCHDOG=1")
	s.end(ten, s.now)
	s.expect(time.Minute, "STATUS=runs 1 of 12 shards of mail: 2")
	s.end(two, s.now)
	s.expect(time.Second, "STATUS=runs none of 12 shards of mail|"+pings(2))
}

func TestFailedNotificationIsResent(t *testing.T) {
	s := newStateDriver(t, Config{})
	s.setWaiting("", "no Redis")
	_ = s.sendDue(s.now, func(string) error { return errors.New("full") })
	s.expect(0, "READY=1|STATUS=standby for mail; no Redis|WATCHDOG=1")
}

func TestStatusIsOneShortLine(t *testing.T) {
	s := newStateDriver(t, Config{})
	s.setWaiting("b\nMAINPID=1", strings.Repeat("é", 5000))
	if got := s.status(); strings.Contains(got, "\n") || len(got) > maxStatus {
		t.Errorf("status() = %q, want one line of at most maxStatus bytes", got)
	}
}
