package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/handover"
	"github.com/peerhq/peer/cmd/peer/internal/locate"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/lockclient"
)

// handoverTTL determines how long a handover request outlives this process. The request is
// published as a hold on a shared lock, which expires after twice this time if the process is
// killed.
const handoverTTL = 3 * time.Second

func handoverCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:       "handover",
		Disruptive: true,
		Synopsis:   "[--to MEMBER] [--wait DURATION] [-o FORMAT] NAME",
		Summary:    "move the leadership of an election to a standby",
		Description: `
Asks the leader of the election NAME to step down for a planned switchover. The leader stops
its COMMAND, releases the lock and becomes a standby. The successor is MEMBER, or else the
first eligible standby with the highest priority. Once the successor holds the lock, this
command prints its name and exits. If MEMBER is already the leader, nothing changes, and the
exit code is 0.

If a handover is impossible, the command explains why and exits with status 2 without
stopping anything. That happens if there is no leader or no eligible standby, if MEMBER is
not an eligible standby, if a candidate with a higher --priority would take the leadership
back, or if NAME has shards or slots. It also happens if the holder is ` + "`peer lock`" + `, which
does not accept handover requests. If a ` + "`peer lock`" + ` is queued ahead of MEMBER, it gets the
lock and keeps it, and the exit code is 1.

You can run this command on any host. Like ` + "`peer elect`" + `, it connects either directly to Redis
or through the agent. Going through the agent requires operator access. The request is
withdrawn when --wait expires or you press Ctrl-C, but a leader that is already stopping
still steps down.`,
		Examples: `
			# before maintenance on the leader's host
			peer handover scheduler
			# to a specific standby
			peer handover --to web-2 scheduler`,
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Timeout, exit.Refused, exit.Config, exit.Signal},
		Page:      "leaders",
		Flags: append(clientFlags(
			cmdline.Flag{Name: "to", Usage: "make `MEMBER` the leader", NotEmpty: true, Complete: completeMembers},
			cmdline.Flag{
				Name: "wait", Kind: cmdline.Duration,
				Usage: "exit with 75 if the successor does not have the lock after `DURATION` (default 2m)", Default: 2 * runner.DefaultStopTimeout,
			},
			outputFlag(),
		), settingFlags("redis.url")...),
		Args: []cmdline.Arg{{Name: "NAME", Complete: completeHeldLocks}},
		Run:  action(runHandover),
	}
}

func runHandover(inv *invocation) error {
	format, err := inv.outputFormat()
	if err != nil {
		return err
	}
	request := handover.Request{Name: inv.Args[0], To: inv.Flag("to"), Wait: inv.Duration("wait")}
	if request.Wait <= 0 {
		return exit.Usagef("--wait %v: want more than 0; allow enough time for the leader's COMMAND to stop", request.Wait)
	}
	var keyspace string
	client, err := inv.locator.Redis(inv, func(c *lockclient.Config) { keyspace = c.Keyspace() })
	if err != nil {
		return err
	}
	var locks handover.Locks = locker.NewAgentPublisher(inv.locator, handoverTTL)
	sameCluster := true
	if client != nil {
		defer client.Close()
		direct := elector.NewRedis(client)
		direct.SetLockTTL(handoverTTL)
		locks = direct
		agentKeyspace, _ := inv.locator.AgentKeyspace(inv, locate.AgentStatusTimeout)
		sameCluster = agentKeyspace == keyspace
	}
	if sameCluster {
		if request.Drained, err = drainedMembers(inv); err != nil {
			return fmt.Errorf("%s: %w", inv.Name, err)
		}
	}
	ctx, stop := signalContext(inv)
	defer stop()
	result, err := handover.Run(ctx, locks, request)
	if err != nil {
		return handoverError(ctx, inv, err)
	}
	return printHandover(inv, format, result)
}

// signalContext returns a context that SIGINT or SIGTERM cancels, with a cause that carries the
// exit code. The extra signals cancel it too, unless the process was started with them ignored.
func signalContext(parent context.Context, extra ...os.Signal) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	for _, s := range extra {
		if !signal.Ignored(s) {
			signal.Notify(signals, s)
		}
	}
	go func() {
		select {
		case s := <-signals:
			cancel(exit.BySignal(s))
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		cancel(nil)
	}
}

func drainedMembers(inv *invocation) (names []string, err error) {
	client, err := inv.locator.Client()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	members, err := client.Members(inv, api.MembersQuery{})
	for _, m := range members.Members {
		if m.Draining {
			names = append(names, m.Name)
		}
	}
	return names, err
}

// handoverError adds the exit code to an error of handover.Run.
func handoverError(ctx context.Context, inv *invocation, err error) error {
	if refusal, ok := errors.AsType[*handover.Refusal](err); ok {
		inv.Note("nothing was stopped: %v", refusal)
		return exit.WithCode(exit.Negative, nil)
	}
	unavailable, isRedisErr := errors.AsType[*lockclient.UnavailableError](err)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, handover.ErrTimeout):
		return exit.WithCode(exit.Timeout, fmt.Errorf("%s: %w", inv.Name, err))
	case isRedisErr: // keep all of err: it says whether the request was already published
		return exit.WithCode(exit.CodeOfRedis(unavailable), fmt.Errorf("%s: %w", inv.Name, err))
	}
	return redisError(inv, err)
}

func printHandover(inv *invocation, format output.Format, r handover.Result) error {
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("%s leads %s, fence %d; %s has stepped down", r.Node, r.Name, r.Fence, r.PreviousNode)
	if r.Fence == r.PreviousFence {
		text = fmt.Sprintf("%s leads %s already, fence %d", r.Node, r.Name, r.Fence)
	}
	return inv.Print(format, output.Document{
		Body:      append(body, '\n'),
		Names:     []string{r.Node},
		FillTable: func(t *output.Table, _ bool) { t.Add("", text) },
	})
}

// completeHeldLocks completes the names of the exclusive locks that are held.
func completeHeldLocks(call *cmdline.Call) []cmdline.Candidate {
	return agentCandidates(call, (*api.Client).Locks,
		func(l api.Locks) []api.Lock { return l.Locks },
		func(l api.Lock) cmdline.Candidate {
			if l.Holder == nil || l.Shared {
				return cmdline.Candidate{}
			}
			return cmdline.Candidate{Word: l.Name, Description: "led by " + l.Holder.Node}
		})
}
