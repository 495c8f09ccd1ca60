package main

import (
	"context"
	"os"
	"syscall"

	"github.com/peerhq/peer/agent"
)

// waitForNetwork waits until an agent with cfg has its addresses. It reports false if a
// signal ends the wait. A SIGHUP is left in sigs, for the agent.
func waitForNetwork(ctx context.Context, cfg agent.Config, sigs chan os.Signal) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- cfg.WaitForNetwork(ctx) }()
	for reload := false; ; {
		select {
		case s := <-sigs:
			if reload = s == syscall.SIGHUP; !reload {
				cfg.Seams.Logger.Info("stopped before the start", "signal", s.String())
				cancel()
				<-done
				return false
			}
		case err := <-done:
			if reload {
				select {
				case sigs <- syscall.SIGHUP:
				default: // it is full of later signals
				}
			}
			return err == nil
		}
	}
}
