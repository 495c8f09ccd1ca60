//go:build unix

package runner

import (
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
)

// A suspender handles ^Z (SIGTSTP). While a COMMAND runs in the foreground, the signal is for that
// COMMAND. At other times this process leaves the queues of all locks before it stops, because the
// agent would accept a grant for a stopped process, and renew it until that process continues.
type suspender struct {
	signals chan os.Signal // SIGTSTP and SIGCONT
	waits   waitGate
	stop    func() // stops this process

	mu      sync.Mutex       // held throughout a suspension, so that no foreground COMMAND starts during one
	command chan<- os.Signal // nil unless a COMMAND runs in the foreground
}

// startSuspender handles ^Z until the process ends.
func startSuspender() *suspender {
	s := &suspender{signals: make(chan os.Signal, 16), stop: stopProcess}
	// Writing to the terminal from the background must stop neither a waiter nor a holder. COMMAND does
	// not inherit this, because its guard catches the signal.
	signal.Ignore(syscall.SIGTTOU)
	if stopsWithSIGTSTP {
		s.catch()
	}
	go func() {
		for sig := range s.signals {
			s.handle(sig)
		}
	}()
	return s
}

func (s *suspender) catch() { guard.Catch(s.signals, syscall.SIGTSTP, syscall.SIGCONT) }

// forwardTo sends the signals to command from now on. If command is nil, ^Z suspends this process again.
func (s *suspender) forwardTo(command chan<- os.Signal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.catch()
	s.command = command
}

func (s *suspender) handle(sig os.Signal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.command != nil {
		select {
		case s.command <- sig:
		default:
		}
	} else if sig == syscall.SIGTSTP && hasShell() {
		s.suspend()
	}
}

// suspend leaves the queues and stops this process. A calling script has stopped at once, so the user
// may type fg meanwhile. This process must then keep running, because no second SIGCONT would come.
func (s *suspender) suspend() {
	left := s.waits.close()
	defer s.waits.reopen()
	timeout := time.After(leaveQueueTimeout)
	for ready := false; !ready || len(s.signals) > 0; {
		select {
		case sig := <-s.signals:
			if sig == syscall.SIGCONT {
				return
			}
		case <-left:
			ready = true
		case <-timeout:
			ready = true
		}
	}
	s.stop()
	s.awaitContinue()
}

// continueTimeout bounds the wait for a SIGCONT that never comes if the kernel has discarded the stop,
// as it does once the job's shell has exited.
const continueTimeout = time.Second

// awaitContinue consumes the SIGCONT that has ended a stop. On a busy host it could otherwise be
// delivered after the next ^Z, and cancel that.
func (s *suspender) awaitContinue() {
	timeout := time.After(continueTimeout)
	for {
		select {
		case sig := <-s.signals:
			if sig == syscall.SIGCONT {
				return
			}
		case <-timeout:
			return
		}
	}
}
