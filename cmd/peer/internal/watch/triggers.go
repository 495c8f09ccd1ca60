//go:build unix

package watch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
)

// joinWait is how long a watch waits at its start for the agent to join the cluster. After that
// --once fails, and any other watch prints a message and keeps waiting.
const joinWait = 10 * time.Second

// statusRetryInterval is the pause before a failed request for the agent's status is retried.
const statusRetryInterval = time.Second

// A trigger is the input of one run of COMMAND: a snapshot of the members or of a service's
// instances, or an event.
type trigger struct {
	key  string // identifies the trigger; COMMAND runs again only if the key changes
	body []byte // COMMAND's standard input
	env  []string

	handler *api.Handler // set for an event whose sender waits for an answer
}

// maxQueuedEvents is how many events may wait for COMMAND.
const maxQueuedEvents = 64

// A triggerQueue watches the agent in its own goroutine, and queues the triggers for COMMAND. stop
// ends the goroutine.
type triggerQueue struct {
	changed chan struct{}  // signals that the result of peek has changed; capacity 1
	failed  chan error     // receives the fatal error that ends the watch
	damper  *warningDamper // filters the snapshots of a service

	connector  locker.Connector
	out        *output.Printer
	lastStatus agentStatus
	cancel     context.CancelFunc
	ended      chan struct{} // closed when the goroutine ends

	mu            sync.Mutex
	agentAnswered bool      // the agent has answered at least once
	queue         []trigger // the newest snapshot, or all events that wait for COMMAND
	recentKeys    []string  // the keys of recent events, to detect duplicates
}

// agentStatus is the agent's condition as reported to the user.
type agentStatus int

const (
	agentHealthy agentStatus = iota
	agentUnreachable
	agentJoining // the agent answers, but has not finished joining the cluster
)

func startTriggerQueue(ctx context.Context, connector locker.Connector, c *api.Client, spec *runner.Spec, o Options) *triggerQueue {
	ctx, cancel := context.WithCancel(ctx)
	q := &triggerQueue{
		changed: make(chan struct{}, 1), failed: make(chan error, 1), connector: connector, out: spec.Out, cancel: cancel, ended: make(chan struct{}),
	}
	q.damper = newWarningDamper(o.Splay, q.putService)
	go func() {
		defer close(q.ended)
		defer q.damper.stop()
		q.follow(ctx, c, o, spec.ConnectWait)
	}()
	return q
}

func (q *triggerQueue) stop() {
	q.cancel()
	<-q.ended
}

// peek returns the trigger for the next run of COMMAND, or the zero trigger.
func (q *triggerQueue) peek() trigger {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.queue) == 0 {
		return trigger{}
	}
	return q.queue[0]
}

// backlog returns how many events are queued behind the first.
func (q *triggerQueue) backlog() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return max(len(q.queue)-1, 0)
}

// setSnapshot replaces the queued snapshot, and wakes the watcher if the key has changed.
func (q *triggerQueue) setSnapshot(t trigger) {
	q.mu.Lock()
	defer q.mu.Unlock()
	same := q.agentAnswered && q.queue[0].key == t.key
	q.agentAnswered = true
	q.queue = []trigger{t}
	if !same {
		q.wake()
	}
}

// addEvent queues an event, unless it is past (sent before the watch began) or a duplicate: after a
// restart an agent repeats its last events. skipped is true if the event is new but COMMAND will
// never run for it.
func (q *triggerQueue) addEvent(t trigger, past bool) (skipped bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if slices.Contains(q.recentKeys, t.key) {
		return false
	}
	q.recentKeys = append(q.recentKeys, t.key)
	if len(q.recentKeys) > 4*maxQueuedEvents {
		q.recentKeys = slices.Delete(q.recentKeys, 0, maxQueuedEvents)
	}
	if past {
		return true
	}
	if len(q.queue) == maxQueuedEvents {
		q.out.Note("%d events are already waiting for COMMAND: event %s is dropped", maxQueuedEvents, t.key)
		return true
	}
	q.queue = append(q.queue, t)
	if len(q.queue) == 1 { // otherwise removeEvent wakes the watcher, or a retry is pending
		q.wake()
	}
	return false
}

// removeEvent removes the event with this key from the queue after its last run. A snapshot stays
// queued.
func (q *triggerQueue) removeEvent(key string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.recentKeys) == 0 || q.queue[0].key != key {
		return
	}
	q.queue = q.queue[1:]
	if len(q.queue) > 0 {
		q.wake()
	}
}

func (q *triggerQueue) wake() {
	select {
	case q.changed <- struct{}{}:
	default:
	}
}

func (q *triggerQueue) hasAgentAnswered() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.agentAnswered
}

// follow fills the queue until ctx ends or an error is fatal. A denial of access by the agent is
// always fatal. Other errors are fatal only before the first answer: all of them with --once, and
// otherwise the errors that waiting cannot fix. For connectWait, it waits in silence for an agent
// that is unavailable.
func (q *triggerQueue) follow(ctx context.Context, c *api.Client, o Options, connectWait time.Duration) {
	began := time.Now()
	var last error
	for apply, err := range q.updates(ctx, c, o) {
		if err == nil {
			err = apply(q)
		}
		last = err
		joining := errors.Is(err, api.ErrUnsettled)
		code, _ := exit.CodeOf(err)
		transient := joining || code == exit.Unavailable
		fatalAtStart := o.Once || !transient
		switch {
		case err == nil:
			q.reportStatus(agentHealthy, nil)
		case ctx.Err() != nil:
			return
		case !q.hasAgentAnswered() && joining && time.Since(began) < joinWait:
		case !q.hasAgentAnswered() && transient && time.Since(began) < connectWait:
		case code == exit.Refused, !q.hasAgentAnswered() && fatalAtStart:
			q.failed <- err
			return
		case joining:
			q.reportStatus(agentJoining, err)
		default:
			q.reportStatus(agentUnreachable, err)
		}
	}
	if ctx.Err() == nil {
		q.failed <- last
	}
}

// reportStatus tells the user if the agent's status has changed.
func (q *triggerQueue) reportStatus(status agentStatus, why error) {
	if status == q.lastStatus {
		return
	}
	q.lastStatus = status
	switch status {
	case agentHealthy:
		q.out.Note("the agent answers")
	case agentUnreachable:
		q.out.Note("%v; COMMAND is not run until it answers", why)
		if hint := q.connector.ConfigErrorHint(); hint != "" {
			q.out.Note("%s", hint)
		}
	case agentJoining:
		q.out.Note("%v; COMMAND is not run until it does", why)
	}
}

// updates yields, for each snapshot or event, a function that adds it to the queue. Until the agent
// has answered, it looks up the agent's address again after each error, because the socket's path
// may be known only once the agent runs.
func (q *triggerQueue) updates(ctx context.Context, c *api.Client, o Options) iter.Seq2[func(*triggerQueue) error, error] {
	return func(yield func(func(*triggerQueue) error, error) bool) {
		start := time.Now()
		addressChanged := true // the agent's address has changed
		for agentStartedLater := false; addressChanged; agentStartedLater = true {
			addressChanged = false
			for apply, err := range updatesFrom(ctx, c, o, start, agentStartedLater) {
				if !yield(apply, err) {
					return
				}
				if q.hasAgentAnswered() {
					continue
				}
				if client, err := q.connector.Client(); err == nil && client.Addr() != c.Addr() && q.connector.ConfigErrorHint() == "" {
					c = client
					addressChanged = true
					break
				}
			}
		}
	}
}

// updatesFrom is like updates, for one agent address. agentStartedLater is true if no agent
// answered at the time start.
func updatesFrom(ctx context.Context, c *api.Client, o Options, start time.Time, agentStartedLater bool) iter.Seq2[func(*triggerQueue) error, error] {
	return func(yield func(func(*triggerQueue) error, error) bool) {
		switch {
		case len(o.Events) > 0:
			followEvents(ctx, c, o.Events, start, agentStartedLater, yield)
		case o.Members:
			for m, err := range c.FollowMembers(ctx, api.MembersQuery{}, api.FollowOptions{}) {
				if !yield(func(q *triggerQueue) error { return q.putMembers(m) }, err) {
					return
				}
			}
		default:
			for g, err := range c.FollowService(ctx, o.Service, o.Query, api.FollowOptions{}) {
				// COMMAND always reads all instances, so clear the fields that describe a delta.
				g.Since = 0
				g.Nodes = nil
				if !yield(func(q *triggerQueue) error { return q.damper.put(g) }, err) {
					return
				}
			}
		}
	}
}

// followEvents yields the events with these names. COMMAND does not run for events from before the
// watch began: the events that the agent already had then, and any event sent before start. The
// agent can receive such old events late, when it joins the cluster.
func followEvents(
	ctx context.Context, c *api.Client, names []string, start time.Time, agentStartedLater bool, yield func(func(*triggerQueue) error, error) bool,
) {
	markAnswered := func(q *triggerQueue) error {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.agentAnswered = true
		return nil
	}
	status, err := c.Status(ctx)
	agentStartedLater = agentStartedLater || err != nil
	for ; err != nil; status, err = c.Status(ctx) {
		if !yield(nil, err) {
			return
		}
		select {
		case <-time.After(statusRetryInterval):
		case <-ctx.Done():
		}
	}
	if !yield(markAnswered, nil) {
		return
	}
	last := LastEventID(status)
	handlers := map[string]*api.Handler{}
	for _, name := range names {
		handlers[name] = c.Handler(name)
	}
	// A sender waits for this process's answer only if a stream is open for the event's name, so
	// each name needs its own stream. But every stream delivers the events of all names. Only the
	// first stream is used, which keeps the events in order; the others are drained.
	var others sync.WaitGroup
	defer others.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, name := range names[1:] {
		others.Go(func() {
			for range handlers[name].Follow(ctx, last) {
			}
		})
	}
	gaps := gapDetector{position: last}
	for e, err := range handlers[names[0]].Follow(ctx, api.EventID{Instance: last.Instance}) {
		apply := func(q *triggerQueue) error {
			if cause := gaps.observe(e); cause != "" {
				q.out.Note("events may have been missed because %s; send them again if COMMAND did not run", cause)
			}
			if e.User != nil && handlers[e.User.Name] != nil {
				handler := handlers[e.User.Name]
				precedesStatus := e.Instance == last.Instance && e.Seq <= last.Seq
				age := time.Duration(e.User.AgeMS) * time.Millisecond
				if precedesStatus { // add the time that the event had spent at the agent when status was read
					age += max(status.AsOf.Sub(e.At), 0)
				}
				knownAtStart := precedesStatus && !agentStartedLater
				past := knownAtStart || age > time.Since(start)
				t := trigger{key: e.User.ID, body: []byte(e.User.Payload), env: []string{
					"PEER_EVENT_ID=" + e.User.ID, "PEER_EVENT_NAME=" + e.User.Name, "PEER_EVENT_FROM=" + e.Member.Name,
				}}
				if e.User.WaitMS > 0 {
					t.handler = handler
				}
				if q.addEvent(t, past) && t.handler != nil && !precedesStatus {
					_ = handler.Answer(ctx, t.key, -1, nil) // otherwise the sender waits in vain
				}
			}
			return nil
		}
		if !yield(apply, err) {
			return
		}
	}
}

// putService queues a snapshot of a service. Changes of loads, round-trip times, check results and
// health causes do not trigger a run.
func (q *triggerQueue) putService(g api.ServiceGroup) error {
	live := 0
	significant := make([]api.ServiceInstance, len(g.Instances))
	for i, inst := range g.Instances {
		if inst.Eligible {
			live++
		}
		inst.RTTMS = nil
		inst.Load = nil
		inst.Local = nil
		inst.HealthCause = ""
		inst.Slow = false // Eligible changes too if it matters
		significant[i] = inst
	}
	return q.putSnapshot(g, significant, "PEER_WATCH_SERVICE="+g.Name, fmt.Sprintf("PEER_WATCH_LIVE=%d", live))
}

// putMembers queues a snapshot of the members. Changes of heartbeats, round-trip times and health
// causes do not trigger a run.
func (q *triggerQueue) putMembers(m api.Members) error {
	live := 0
	significant := make([]api.Member, len(m.Members))
	for i, member := range m.Members {
		if member.Eligible {
			live++
		}
		member.Since = time.Time{}
		member.HeartbeatAgeMS = 0
		member.RTTMS = nil
		member.Flaps = 0
		member.Services = slices.Clone(member.Services)
		for j := range member.Services {
			member.Services[j].HealthCause = ""
		}
		significant[i] = member
	}
	return q.putSnapshot(m, significant, fmt.Sprintf("PEER_WATCH_LIVE=%d", live))
}

// putSnapshot queues doc, as JSON, for COMMAND's standard input. significant is the part of doc
// whose change triggers a run.
func (q *triggerQueue) putSnapshot(doc, significant any, env ...string) error {
	body, err := json.Marshal(doc)
	if err != nil {
		return fmt.Errorf("write COMMAND's input: %w", err)
	}
	key, err := json.Marshal(significant)
	if err != nil {
		return fmt.Errorf("write COMMAND's input: %w", err)
	}
	q.setSnapshot(trigger{key: string(key), body: append(body, '\n'), env: env})
	return nil
}
