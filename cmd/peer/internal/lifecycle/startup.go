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
	// reportInterval is how often systemd hears of a start that lasts. A normal start is over before.
	reportInterval = 10 * time.Second
	// extendBy is the time that each report of a missing address asks for: systemd's default
	// of TimeoutStartSec.
	extendBy = 90 * time.Second
	// maxStartTime is the latest end of the start that the agent asks for. The boot,
	// `systemctl start` and every unit that is ordered after the agent wait with it, and the
	// address may be a typo that never comes.
	maxStartTime = 5 * time.Minute
)

// Startup tells systemd what an agent waits for until it is ready. Only the wait for an address
// extends the unit's timeout: any other step that lasts so long hangs.
type Startup struct {
	began time.Time
	stop  func() // ends the goroutine and waits for it

	mu       sync.Mutex
	status   string
	extend   bool // the current step may ask for more time
	reported bool // systemd shows a status
}

// ReportStartup reports the steps that last, from the first one until Ready or Close.
func ReportStartup(step string) *Startup {
	s := &Startup{began: time.Now(), status: step}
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

// Step names what the agent does next. It replaces at once a status that systemd shows.
func (s *Startup) Step(step string) {
	s.set(step, false)
}

// Missing reports at once the address that the agent waits for.
func (s *Startup) Missing(err error) {
	s.set("waiting for the network: "+err.Error(), true)
}

func (s *Startup) set(status string, extend bool) {
	s.mu.Lock()
	due := status != s.status && (extend || s.reported)
	s.status = status
	s.extend = extend
	s.mu.Unlock()
	if due {
		s.report()
	}
}

func (s *Startup) report() {
	s.mu.Lock()
	state := "STATUS=" + strings.ReplaceAll(s.status, "\n", " ")
	if s.extend && time.Since(s.began)+extendBy <= maxStartTime {
		state += fmt.Sprintf("\nEXTEND_TIMEOUT_USEC=%d", extendBy.Microseconds())
	}
	s.reported = true
	s.mu.Unlock()
	_, _ = daemon.SdNotify(false, state) // there may be no log yet; Ready reports a socket that fails
}

// Ready ends the reports, clears the status, and tells systemd that the agent is ready.
func (s *Startup) Ready(l hclog.Logger) {
	s.stop()
	state := daemon.SdNotifyReady
	if s.reported {
		state += "\nSTATUS="
	}
	NotifySystemd(l, state)
}

// Close ends the reports. It may follow Ready.
func (s *Startup) Close() { s.stop() }
