//go:build unix

package runner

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
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

// joinWait is how long an agent at the start may take to join: --once then fails, and
// without it a message says so.
const joinWait = 10 * time.Second

// statusRetryInterval is the pause before an agent that did not answer is asked for events again.
const statusRetryInterval = time.Second

// trigger is the input of one run of COMMAND: a list at one time, or an event.
type trigger struct {
	key  string // COMMAND is run again only if it changes
	body []byte // its standard input
	env  []string

	handler *api.Handler // of an event whose sender waits for an answer, else nil
}

// maxQueuedEvents is how many events may wait for COMMAND.
const maxQueuedEvents = 64

// triggerQueue follows a list or events, with its own goroutine. stop ends it.
type triggerQueue struct {
	changed chan struct{} // signals that newest has changed; capacity 1
	failed  chan error    // receives the error if the agent refuses, or with --once does not answer

	host       Host
	out        *output.Printer
	lastStatus agentStatus
	cancel     context.CancelFunc
	ended      chan struct{} // closed when the goroutine ends

	mu            sync.Mutex
	agentAnswered bool      // the agent has answered
	queue         []trigger // of a list only the newest; of events all that wait for COMMAND
	recentKeys    []string  // of the last events, to detect duplicates
}

// agentStatus is the last reported state of the agent.
type agentStatus int

const (
	agentHealthy agentStatus = iota
	agentUnreachable
	agentUnsettled
)

func startTriggerQueue(ctx context.Context, host Host, c *api.Client, out *output.Printer, o WatchOptions) *triggerQueue {
	ctx, cancel := context.WithCancel(ctx)
	q := &triggerQueue{changed: make(chan struct{}, 1), failed: make(chan error, 1), host: host, out: out, cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(q.ended)
		q.follow(ctx, c, o)
	}()
	return q
}

func (q *triggerQueue) stop() {
	q.cancel()
	<-q.ended
}

// next returns the state for the next run of COMMAND, or the zero state.
func (q *triggerQueue) next() trigger {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.queue) == 0 {
		return trigger{}
	}
	return q.queue[0]
}

// waiting returns how many events are queued behind the first.
func (q *triggerQueue) waiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return max(len(q.queue)-1, 0)
}

// put replaces the state of the list.
func (q *triggerQueue) put(t trigger) {
	q.mu.Lock()
	defer q.mu.Unlock()
	same := q.agentAnswered && q.queue[0].key == t.key
	q.agentAnswered = true
	q.queue = []trigger{t}
	if !same {
		q.wake()
	}
}

// add queues an event, unless it is past or a duplicate: after a restart an agent repeats
// the last events. It reports whether COMMAND will never run for it.
func (q *triggerQueue) add(t trigger, past bool) (skipped bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if slices.Contains(q.recentKeys, t.key) {
		return false
	}
	if q.recentKeys = append(q.recentKeys, t.key); len(q.recentKeys) > 4*maxQueuedEvents {
		q.recentKeys = slices.Delete(q.recentKeys, 0, maxQueuedEvents)
	}
	if past {
		return true
	}
	if len(q.queue) == maxQueuedEvents {
		q.out.Note("%d events wait for COMMAND: event %s is dropped", maxQueuedEvents, t.key)
		return true
	}
	if q.queue = append(q.queue, t); len(q.queue) == 1 { // otherwise done wakes, or a retry is due
		q.wake()
	}
	return false
}

// done removes the event with that key from the queue after its last run.
func (q *triggerQueue) done(key string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.recentKeys) == 0 || q.queue[0].key != key {
		return
	}
	if q.queue = q.queue[1:]; len(q.queue) > 0 {
		q.wake()
	}
}

func (q *triggerQueue) wake() {
	select {
	case q.changed <- struct{}{}:
	default:
	}
}

func (q *triggerQueue) answered() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.agentAnswered
}

// follow updates the states until ctx is done. An agent that does not answer is an error
// only with --once, and before the first state; one that refuses is always an error.
func (q *triggerQueue) follow(ctx context.Context, c *api.Client, o WatchOptions) {
	began := time.Now()
	var last error
	for apply, err := range q.source(ctx, c, o) {
		if err == nil {
			err = apply(q)
		}
		last = err
		settling := errors.Is(err, api.ErrUnsettled)
		code, _ := exit.CodeOf(err)
		switch {
		case err == nil:
			q.reportStatus(agentHealthy, nil)
		case ctx.Err() != nil:
			return
		case !q.answered() && settling && time.Since(began) < joinWait:
		case code == exit.Refused, !q.answered() && (o.Once || !settling && code != exit.Unavailable):
			q.failed <- err
			return
		case settling:
			q.reportStatus(agentUnsettled, err)
		default:
			q.reportStatus(agentUnreachable, err)
		}
	}
	if ctx.Err() == nil {
		q.failed <- last
	}
}

// reportStatus prints a change of the agent's state.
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
		if hint := q.host.UnreadHint(); hint != "" {
			q.out.Note("%s", hint)
		}
	case agentUnsettled:
		q.out.Note("%v; COMMAND is not run until it does", why)
	}
}

// source yields a function for each list or event that adds it to the states. Until the agent
// has answered, it looks for its address again after each error: only a running agent shows
// which socket it has.
func (q *triggerQueue) source(ctx context.Context, c *api.Client, o WatchOptions) iter.Seq2[func(*triggerQueue) error, error] {
	return func(yield func(func(*triggerQueue) error, error) bool) {
		start := time.Now()
		for waited, moved := false, true; moved; waited = true {
			moved = false
			for apply, err := range sourceAt(ctx, c, o, start, waited) {
				if !yield(apply, err) {
					return
				}
				if q.answered() {
					continue
				}
				if client, err := q.host.Client(); err == nil && client.Addr() != c.Addr() && q.host.UnreadHint() == "" {
					c = client
					moved = true
					break
				}
			}
		}
	}
}

// sourceAt is source for one address. waited is true if no agent answered at start.
func sourceAt(ctx context.Context, c *api.Client, o WatchOptions, start time.Time, waited bool) iter.Seq2[func(*triggerQueue) error, error] {
	return func(yield func(func(*triggerQueue) error, error) bool) {
		switch {
		case len(o.Events) > 0:
			followEvents(ctx, c, o.Events, start, waited, yield)
		case o.Members:
			for m, err := range c.FollowMembers(ctx, api.MembersQuery{}, api.FollowOptions{}) {
				if !yield(func(q *triggerQueue) error { return q.putMembers(m) }, err) {
					return
				}
			}
		default:
			for g, err := range c.FollowService(ctx, o.Service, o.Query, api.FollowOptions{}) {
				g.Since, g.Nodes = 0, nil // COMMAND reads all instances
				if !yield(func(q *triggerQueue) error { return q.putService(g) }, err) {
					return
				}
			}
		}
	}
}

// followEvents yields the events with these names. Those that were sent before the start are
// marked as past: those that the agent knew then, and those that are older than start.
// An agent learns of older events when it joins the cluster.
func followEvents(ctx context.Context, c *api.Client, names []string, start time.Time, waited bool, yield func(func(*triggerQueue) error, error) bool) {
	markAnswered := func(q *triggerQueue) error {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.agentAnswered = true
		return nil
	}
	status, err := c.Status(ctx)
	waited = waited || err != nil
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
	last := LastEvent(status)
	handlers := map[string]*api.Handler{}
	for _, name := range names {
		handlers[name] = c.Handler(name)
	}
	// Senders wait only for a handler with an open stream, and a stream has one name. Each stream
	// carries all events, so only the first is read: that keeps events of different names in order.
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
	for e, err := range handlers[names[0]].Follow(ctx, api.EventID{Instance: last.Instance}) {
		apply := func(q *triggerQueue) error {
			if e.User != nil && handlers[e.User.Name] != nil {
				handler := handlers[e.User.Name]
				known := e.Instance == last.Instance && e.Seq <= last.Seq
				age := time.Duration(e.User.AgeMS) * time.Millisecond
				if known { // for later events the clock may have been set back since
					age += max(status.AsOf.Sub(e.At), 0)
				}
				past := known && !waited || age > time.Since(start)
				t := trigger{key: e.User.ID, body: []byte(e.User.Payload), env: []string{
					"PEER_EVENT_ID=" + e.User.ID, "PEER_EVENT_NAME=" + e.User.Name, "PEER_EVENT_FROM=" + e.Member.Name,
				}}
				if e.User.WaitMS > 0 {
					t.handler = handler
				}
				if q.add(t, past) && t.handler != nil && !known {
					_ = handler.Answer(ctx, t.key, -1, nil) // else the sender waits in vain
				}
			}
			return nil
		}
		if !yield(apply, err) {
			return
		}
	}
}

// putService puts g. Changes of loads, round-trip times and check results are ignored.
func (q *triggerQueue) putService(g api.ServiceGroup) error {
	live := 0
	significant := make([]api.ServiceInstance, len(g.Instances))
	for i, inst := range g.Instances {
		if inst.Eligible {
			live++
		}
		significant[i] = api.ServiceInstance{
			ID: inst.ID, Node: inst.Node, Addr: inst.Addr, Port: inst.Port, Tags: inst.Tags, Weight: inst.Weight, Health: inst.Health, Meta: inst.Meta,
			State: inst.State, Eligible: inst.Eligible, Draining: inst.Draining, DrainReason: inst.DrainReason, NodeTags: inst.NodeTags,
		}
	}
	return q.putList(g, significant, "PEER_WATCH_SERVICE="+g.Name, fmt.Sprintf("PEER_WATCH_LIVE=%d", live))
}

// putMembers puts m. Changes of heartbeats and round-trip times are ignored.
func (q *triggerQueue) putMembers(m api.Members) error {
	live := 0
	significant := make([]api.Member, len(m.Members))
	for i, member := range m.Members {
		if member.Eligible {
			live++
		}
		significant[i] = api.Member{
			Name: member.Name, Instance: member.Instance, Addr: member.Addr, State: member.State, Cause: member.Cause, Version: member.Version,
			Tags: member.Tags, Services: member.Services, Eligible: member.Eligible, Draining: member.Draining, DrainReason: member.DrainReason,
		}
	}
	return q.putList(m, significant, fmt.Sprintf("PEER_WATCH_LIVE=%d", live))
}

// putList puts doc. The state counts as changed when matters changes.
func (q *triggerQueue) putList(doc, significant any, env ...string) error {
	body, err := json.Marshal(doc)
	if err != nil {
		return fmt.Errorf("write COMMAND's input: %w", err)
	}
	key, err := json.Marshal(significant)
	if err != nil {
		return fmt.Errorf("write COMMAND's input: %w", err)
	}
	q.put(trigger{key: string(key), body: append(body, '\n'), env: env})
	return nil
}
