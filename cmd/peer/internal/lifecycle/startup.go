package lifecycle

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/hashicorp/go-hclog"
)

const (
	// reportInterval is how often a slow startup is reported to systemd. A normal startup finishes
	// before the first report.
	reportInterval = 10 * time.Second
	// timeoutExtension is the timeout extension that each report requests from systemd while the
	// agent waits for a network address. It equals systemd's default TimeoutStartSec.
	timeoutExtension = 90 * time.Second
	// maxStartTime caps the extensions. The boot, `systemctl start` and every unit that is ordered
	// after the agent block until the agent is ready, and a mistyped address would never appear.
	maxStartTime = 5 * time.Minute
)

// StartupReporter reports the agent's current startup step to systemd until the agent is ready.
// Only the wait for a network address extends the unit's start timeout. Any other step that reaches
// the timeout is assumed to be stuck.
type StartupReporter struct {
	began time.Time
	stop  func() // stops the reporting goroutine and waits for it

	mu       sync.Mutex
	status   string
	extend   bool // the current step may ask for more time
	reported bool // a status has been sent to systemd
}

// ReportStartup starts to report the current step every reportInterval, until Ready or Close.
func ReportStartup(step string) *StartupReporter {
	s := &StartupReporter{began: time.Now(), status: step}
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(reportInterval):
				s.report()
			}
		}
	})
	s.stop = sync.OnceFunc(func() {
		close(done)
		wg.Wait()
	})
	return s
}

// SetStep sets the current step. If systemd already shows a status, that is replaced at once.
func (s *StartupReporter) SetStep(step string) {
	s.set(step, false)
}

// ReportMissingAddress reports at once that the host does not yet have an IP address that the agent
// needs. err says which one.
func (s *StartupReporter) ReportMissingAddress(err error) {
	s.set("waiting for the network: "+err.Error(), true)
}

func (s *StartupReporter) set(status string, extend bool) {
	s.mu.Lock()
	due := status != s.status && (extend || s.reported)
	s.status = status
	s.extend = extend
	s.mu.Unlock()
	if due {
		s.report()
	}
}

func (s *StartupReporter) report() {
	s.mu.Lock()
	state := "STATUS=" + strings.ReplaceAll(s.status, "\n", " ")
	if s.extend && time.Since(s.began)+timeoutExtension <= maxStartTime {
		state += fmt.Sprintf("\nEXTEND_TIMEOUT_USEC=%d", timeoutExtension.Microseconds())
	}
	s.reported = true
	s.mu.Unlock()
	_, _ = daemon.SdNotify(false, state) // there may be no logger yet; Ready logs a failing socket
}

// Ready ends the reports, clears the status, and tells systemd that the agent is ready.
func (s *StartupReporter) Ready(l hclog.Logger) {
	s.stop()
	state := daemon.SdNotifyReady
	if s.reported {
		state += "\nSTATUS="
	}
	NotifySystemd(l, state)
}

// Close ends the reports. It may follow Ready.
func (s *StartupReporter) Close() { s.stop() }
