package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/lockclient"
)

func unlockCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:          "unlock",
		Disruptive:    true,
		Synopsis:      "--force [--redis URL] [--config FILE] NAME",
		ShortSynopsis: "--force NAME",
		Summary:       "release a lock by force",
		Description: `
Takes the lock NAME away from its holder and gives it to the next waiter. The holder is
notified immediately and stops its COMMAND. However, the old and new COMMAND may overlap for
half a second, or for up to --ttl if the holder is stopped or cannot reach Redis. A resource
rejects the old holder only once the next one has claimed it with its fencing token. A
semaphore or a shared lock is taken from all its holders.

You do not need this after a crash: the lock of a dead process expires by itself.

By default, the command asks the agent to release the lock, which requires operator access.
If you specify another Redis server or key prefix, for example with --redis or --config, or
if no agent runs on this host, peer connects to Redis directly.`,
		Examples: `
			# show the holder first
			peer locks deploy
			peer unlock --force deploy`,
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Refused, exit.Config},
		Page:      "locking",
		Flags: append(clientFlags(
			cmdline.Flag{Name: "force", Kind: cmdline.Switch, Usage: "confirm that you want this"},
		), settingFlags("redis.url")...),
		Args: []cmdline.Arg{{Name: "NAME", Complete: completeLocks}},
		Run:  action(runUnlock),
	}
}

func runUnlock(inv *invocation) error {
	name := inv.Args[0]
	if !inv.Bool("force") {
		return exit.Usagef("taking a lock from its holder needs --force; %s shows the holder", hint.Command("peer locks %s", name))
	}
	var agentErr error
	if !inv.locator.HasExplicitKeyspace() {
		agentErr = unlockByAgent(inv, name)
		// Fall back to Redis only if the agent could not be dialled. An agent that got the request
		// may have released the lock, and a second release would hit the next holder.
		if !isOwnAgentDown(inv, agentErr) {
			return agentErr
		}
	}
	client, err := inv.locator.Redis(inv, func(*lockclient.Config) {})
	switch {
	case err != nil:
		return err
	case client == nil && agentErr != nil:
		return agentErr
	case client == nil:
		return unlockByAgent(inv, name)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(inv, redisTimeout)
	defer cancel()
	info, err := client.ForceRelease(ctx, name)
	u, unavailable := errors.AsType[*lockclient.UnavailableError](err)
	outcomeUnknown := unavailable && (u.Cause == lockclient.CauseCut || u.Cause == lockclient.CauseTimeout)
	switch {
	case errors.Is(err, lockclient.ErrNotHeld):
		inv.Note("nobody holds the lock %s", output.Cell(name))
		return exit.WithCode(exit.Negative, nil)
	case outcomeUnknown:
		return exit.WithCode(exit.CodeOfRedis(u),
			fmt.Errorf("unlock: %w; it may have been released anyway: see %s before you try again", u, hint.Command("peer locks %s", name)))
	case err != nil:
		return redisError(inv, err)
	}
	var holder lockclient.Holder
	if info.Holder != nil {
		holder = *info.Holder
	}
	return printUnlocked(inv, name, holder, info.Fence)
}

// redisTimeout bounds a call to Redis that does not wait for a lock.
const redisTimeout = 10 * time.Second

// redisError adds the command's name and the exit code to the error of a direct call to Redis.
func redisError(inv *invocation, err error) error {
	if u, ok := errors.AsType[*lockclient.UnavailableError](err); ok {
		return exit.WithCode(exit.CodeOfRedis(u), fmt.Errorf("%s: %w", inv.Name, u))
	}
	if errors.Is(err, lockclient.ErrBadName) {
		return exit.Usagef("%v", err)
	}
	return fmt.Errorf("%s: %w", inv.Name, err)
}

// unlockByAgent releases the lock through the agent of this host, which accepts this only
// from operators.
func unlockByAgent(inv *invocation, name string) error {
	c, err := inv.locator.Client()
	if err != nil {
		return err
	}
	r, err := c.ForceRelease(inv, name)
	var p *api.Problem
	if errors.As(err, &p) && p.Kind() == api.KindNoLock {
		inv.Note("nobody holds the lock %s", output.Cell(name))
		return exit.WithCode(exit.Negative, nil)
	}
	if err != nil {
		return fmt.Errorf("unlock: %w", err)
	}
	return printUnlocked(inv, name, locker.ToClientHolder(r.Holder), r.Fence)
}

func printUnlocked(inv *invocation, name string, holder lockclient.Holder, fence uint64) error {
	_, err := fmt.Fprintf(inv.Stdout, "took %s from %s, fence %d\n", output.Cell(name), output.Cell(holder.String()), fence)
	return err
}
