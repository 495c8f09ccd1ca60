//go:build unix

package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/sdnotify"
	"github.com/peerhq/peer/internal/elector"
	"github.com/peerhq/peer/internal/elector/rules"
)

// yieldInterval is the minimum time between two handovers of shards to other candidates. It keeps
// the new COMMANDs from competing for the CPU as they start. Stopping one COMMAND and starting
// another takes about 20 ms of CPU time.
const yieldInterval = 40 * time.Millisecond

// Elect implements `peer elect`. Without shards, the process waits to become the leader, runs
// COMMAND (the user's program) and exits; with --restart it stays a candidate. With shards, it runs
// one COMMAND for each shard that it owns, until a signal arrives. If Redis or the agent does not
// answer, Elect waits instead of failing, because a supervisor such as systemd gives up after a few
// failed starts.
func Elect(ctx context.Context, connector Connector, j *Job, o ElectOptions) error {
	sigs := catchSignals(o.OnHUP)
	var prefixer *prefixer
	if o.PrefixOutput {
		prefixer = newPrefixer(j.Out)
		defer awaitOutput(prefixer, sigs) // after the locks are released
	}
	j.connectSystemd(o)
	defer j.systemd.Close()
	lockers, err := openLockerPool(ctx, connector, j)
	if err != nil {
		return err
	}
	defer runWithTimeout(leaveQueueTimeout, lockers.close)
	if o.Shards > 0 { // shards cannot share a standard input
		if j.Stdin, err = os.Open(os.DevNull); err != nil {
			return err
		}
		defer j.Stdin.Close()
	}
	locks := electionLocker{lockers: lockers, template: j, sharded: o.Shards > 0, prefixer: prefixer}
	commands := newCommandRunner(o, sigs)
	cfg := elector.Config{
		Name: j.Name, ID: elector.NewID(), Shards: o.Shards, Service: o.Service != nil, Semaphore: j.Slots > 0,
		Priority: o.Priority, YieldInterval: yieldInterval, Check: o.Check,
		Locker: locks, Publisher: locks, Run: commands.run, RunWatchesLock: true,
		Retryable:     func(err error) bool { return retryable(err, false) },
		DescribeError: j.retryReason,
		Notify:        j.showNote,
	}
	if o.YieldOnDrain || o.Service != nil || o.Shards > 0 {
		candidacy := api.Candidacy{ID: cfg.ID, Shards: o.Shards, Service: o.Service, State: &api.CandidateState{}}
		if cfg.Announcer, err = j.campaign(ctx, connector, candidacy, sigs); err != nil {
			return err
		}
	}
	candidate, err := elector.Start(ctx, cfg)
	if err == nil {
		err = superviseCandidate(ctx, candidate, commands, sigs)
	}
	if errors.Is(err, rules.ErrShardCount) {
		return exit.WithCode(exit.Config, fmt.Errorf("%s: %s: %w", j.Out.Name, output.Cell(j.Name), err))
	}
	return err
}

// connectSystemd starts sending notifications to systemd on behalf of this process and of COMMAND,
// if the process runs in a unit with a notification socket.
func (j *Job) connectSystemd(o ElectOptions) {
	unit, err := sdnotify.Start(j.Environ, sdnotify.Config{Election: j.Name, Shards: o.Shards, ReadyAtStart: o.ReadyAtStart})
	if err != nil {
		j.Out.Note("failed to relay COMMAND's notifications, so systemd gets them only with NotifyAccess=all: %v", err)
	}
	j.systemd = unit
	j.Environ = unit.Environ(j.Environ)
}

// awaitOutput waits until the output of all COMMANDs is written. A terminating signal ends the
// wait, in case the output is blocked.
func awaitOutput(p *prefixer, sigs *Signals) {
	written := make(chan struct{})
	go func() { // if the output is blocked, this goroutine lasts until the process exits
		defer close(written)
		p.copying.Wait()
	}()
	for {
		select {
		case <-written:
			return
		case s := <-sigs.exceptReloads:
			if handleIdleSignal(s) {
				return
			}
		}
	}
}

// campaign asks the agent to announce this process as a candidate. It retries while the agent is
// unavailable or has not joined its cluster.
func (j *Job) campaign(ctx context.Context, connector Connector, candidacy api.Candidacy, sigs *Signals) (*api.Campaign, error) {
	client, err := connector.Client()
	if err != nil {
		return nil, err
	}
	lastReason := ""
	for {
		campaign, err := client.Stand(ctx, j.Name, candidacy)
		problem, answered := errors.AsType[*api.Problem](err)
		joining := answered && problem.Kind() == api.KindNotJoined
		if !joining && !agentGone(err) {
			if lastReason != "" {
				j.systemd.SetBlocked(nil)
			}
			return campaign, err
		}
		if lastReason != err.Error() {
			lastReason = err.Error()
			j.Out.Note("waiting for the agent, which announces this candidate: %v", err)
			j.systemd.SetBlocked(fmt.Errorf("waiting for the agent: %w", err))
		}
		if s := sleepUnlessSignaled(sigs.exceptReloads, agentRetryInterval); s != 0 {
			return nil, exit.BySignal(s)
		}
	}
}

// showNote prints a message of the elector.
func (j *Job) showNote(note elector.Note) {
	switch {
	case note.IsReleaseReason:
		j.Out.Note("gives up %s: %s", output.Cell(note.LockName), note.Text)
	case note.Shard == rules.None:
		j.Out.Note("%s", note.Text)
		j.systemd.SetNote(note.Text)
	default:
		j.Out.Note("%s: %s", output.Cell(note.LockName), note.Text)
	}
}
