package agent

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/endpoint"
)

// part is one component of a running agent, with the functions that start and stop it.
type part struct {
	start func() error                // after an error it has left nothing running
	stop  func(context.Context) error // stops gracefully; may be nil
	kill  func()                      // stops like a crash; if nil, stop is called with a canceled context
}

// startFunc adapts f, which cannot fail, to part.start.
func startFunc(f func()) func() error { return func() error { f(); return nil } }

// stopFunc adapts f, which cannot fail, to part.stop.
func stopFunc(f func()) func(context.Context) error {
	return func(context.Context) error { f(); return nil }
}

// stopTimeout is how long a graceful stop may take.
const stopTimeout = 5 * time.Second

// lifecycle starts the parts of an agent in order, and stops them once, in reverse order.
type lifecycle struct {
	membership *membership // holds the agent's phase
	endpoint   *endpoint.Endpoint
	logger     hclog.Logger

	running   []part
	stopBegun atomic.Bool   // stop or kill has begun
	stopErr   error         // the result of stop
	done      chan struct{} // closed when stop or kill has finished
	leaveOnce sync.Once
	left      chan struct{} // closed when Leave has finished

	leaveRequested atomic.Bool // Leave was called, so the stop is not part of a restart
}

// start starts the parts. After an error none is running.
func (l *lifecycle) start(parts []part) error {
	for _, p := range parts {
		if err := p.start(); err != nil {
			l.kill()
			return err
		}
		if p.stop != nil {
			l.running = append(l.running, p)
		}
	}
	l.membership.phase.Store(api.PhaseAlive)
	return nil
}

// endOnce runs f if this is its first call. Later calls wait for the first to finish.
func (l *lifecycle) endOnce(f func()) {
	if l.stopBegun.CompareAndSwap(false, true) {
		f()
		close(l.done)
	}
	<-l.done
}

// stop stops the parts gracefully.
func (l *lifecycle) stop(ctx context.Context) error {
	l.endOnce(func() {
		l.endpoint.MarkStopping()
		l.membership.phase.Store(api.PhaseLeaving)
		ctx, cancel := context.WithTimeout(ctx, stopTimeout)
		defer cancel()
		var errs []error
		for _, p := range slices.Backward(l.running) {
			errs = append(errs, p.stop(ctx))
		}
		l.logger.Info("agent has left", "member", l.membership.cfg.Name)
		l.stopErr = errors.Join(errs...)
	})
	return l.stopErr
}

// kill stops the parts like a crash.
func (l *lifecycle) kill() {
	l.endOnce(func() {
		done, cancel := context.WithCancel(context.Background())
		cancel()
		for _, p := range slices.Backward(l.running) {
			if p.kill != nil {
				p.kill()
			} else {
				_ = p.stop(done)
			}
		}
	})
}

// Leave starts a graceful stop and returns at once.
func (l *lifecycle) Leave() error {
	l.leaveOnce.Do(func() {
		l.leaveRequested.Store(true)
		l.membership.phase.Store(api.PhaseLeaving)
		go func() {
			defer close(l.left)
			time.Sleep(100 * time.Millisecond) // let the HTTP server send its answer first
			if err := l.stop(context.Background()); err != nil {
				l.logger.Warn("failed to leave the cluster gracefully; the agent has stopped anyway", "err", err)
			}
		}()
	})
	return nil
}
