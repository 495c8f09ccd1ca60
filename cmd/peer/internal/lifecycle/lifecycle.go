// Package lifecycle manages the process around an agent: it waits for the network, reports to
// systemd, releases memory after startup, and bounds the shutdown.
package lifecycle

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

// WaitForNetwork waits until the host has the addresses that cfg needs. It returns false if a signal
// ends the wait. A SIGHUP does not end it, and is put back into sigs for the agent to handle.
func WaitForNetwork(ctx context.Context, cfg agent.Config, sigs chan os.Signal) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- cfg.WaitForNetwork(ctx) }()
	reload := false
	for {
		select {
		case s := <-sigs:
			if s != syscall.SIGHUP {
				cfg.Seams.Logger.Info("stopped during startup", "signal", s.String())
				cancel()
				<-done
				return false
			}
			reload = true
		case err := <-done:
			if reload {
				select {
				case sigs <- syscall.SIGHUP:
				default: // sigs is full of later signals
				}
			}
			return err == nil
		}
	}
}

// StopTimeout bounds a graceful stop, from the signal to the exit.
const StopTimeout = 4500 * time.Millisecond

// signalDebounce is how long after the first signal another one is ignored: timeout(1) and others
// signal a process and then its process group.
const signalDebounce = 200 * time.Millisecond

// A stopper is an agent or a development cluster.
type stopper interface{ Stop(context.Context) error }

// Stop stops s gracefully. Another signal, except SIGHUP, makes it return at once.
func Stop(ctx context.Context, s stopper, sigs <-chan os.Signal, out *output.Printer) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), StopTimeout)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- s.Stop(ctx) }()
	began := time.Now()
	timeout := time.After(StopTimeout + 250*time.Millisecond)
	for {
		select {
		case err := <-done:
			if err != nil && !errors.Is(err, context.DeadlineExceeded) {
				out.Note("stopped, with errors: %v", err)
			}
			return nil
		case <-timeout:
			out.Note("stopped; leaving the cluster took longer than %v", StopTimeout)
			return nil
		case sig := <-sigs:
			if sig != syscall.SIGHUP && time.Since(began) >= signalDebounce {
				return exit.BySignal(sig)
			}
		}
	}
}
