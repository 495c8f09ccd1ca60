package lifecycle

import (
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/hashicorp/go-hclog"
)

// NotifySystemd sends state to systemd, if it runs this process.
func NotifySystemd(l hclog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		l.Warn("failed to notify systemd", "state", state, "err", err)
	}
}

// FeedWatchdog notifies systemd's watchdog periodically while checkLiveness returns nil, until stop
// is called. It does nothing without WatchdogSec. It runs in its own goroutine, so that systemd
// does not kill the agent while the main goroutine is blocked on disk I/O during a reload.
func FeedWatchdog(l hclog.Logger, checkLiveness func() error) (stop func()) {
	timeout, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		l.Warn("failed to read the settings of systemd's watchdog; not notifying it", "err", err)
	}
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for timeout > 0 {
			if err := checkLiveness(); err != nil {
				l.Error("the agent failed its liveness check; not notifying systemd's watchdog", "err", err)
			} else {
				NotifySystemd(l, daemon.SdNotifyWatchdog)
			}
			select {
			case <-done:
				return
			case <-time.After(timeout / 4): // tolerates a stall of 3/4 of the timeout
			}
		}
	})
	return func() {
		close(done)
		wg.Wait()
	}
}
