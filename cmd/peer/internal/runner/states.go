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

// askAgain is the pause before an agent that did not answer is asked for events again.
const askAgain = time.Second

// state is the input of one run of COMMAND: a list at one time, or an event.
type state struct {
	key  string // COMMAND is run again only if it changes
	body []byte // its standard input
	env  []string

	handler *api.Handler // of an event whose sender waits for an answer, else nil
}

// maxWaiting is how many events may wait for COMMAND.
const maxWaiting = 64

// states follows a list or events, with its own goroutine. stop ends it.
type states struct {
	changed chan struct{} // signals that newest has changed; capacity 1
	failed  chan error    // receives the error if the agent refuses, or with --once does not answer

	host   Host
	out    *output.Printer
	told   trouble
	cancel context.CancelFunc
	ended  chan struct{} // closed when the goroutine ends

	mu    sync.Mutex
	some  bool     // the agent has answered
	queue []state  // of a list only the newest; of events all that wait for COMMAND
	keys  []string // of the last events, to detect duplicates
}

// trouble is the last reported state of the agent.
type trouble int

const (
	well trouble = iota
	away
	unsettled
)

func watchStates(ctx context.Context, host Host, c *api.Client, out *output.Printer, o WatchOptions) *states {
	ctx, cancel := context.WithCancel(ctx)
	s := &states{changed: make(chan struct{}, 1), failed: make(chan error, 1), host: host, out: out, cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(s.ended)
		s.follow(ctx, c, o)
	}()
	return s
}

func (s *states) stop() {
	s.cancel()
	<-s.ended
}

// newest returns the state for the next run of COMMAND, or the zero state.
func (s *states) newest() state {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) == 0 {
		return state{}
	}
	return s.queue[0]
}

// waiting returns how many events are queued behind the first.
func (s *states) waiting() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(len(s.queue)-1, 0)
}

// put replaces the state of the list.
func (s *states) put(st state) {
	s.mu.Lock()
	defer s.mu.Unlock()
	same := s.some && s.queue[0].key == st.key
	s.some = true
	s.queue = []state{st}
	if !same {
		s.wake()
	}
}

// add queues an event, unless it is past or a duplicate: after a restart an agent repeats
// the last events. It reports whether COMMAND will never run for it.
func (s *states) add(st state, past bool) (skipped bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Contains(s.keys, st.key) {
		return false
	}
	if s.keys = append(s.keys, st.key); len(s.keys) > 4*maxWaiting {
		s.keys = slices.Delete(s.keys, 0, maxWaiting)
	}
	if past {
		return true
	}
	if len(s.queue) == maxWaiting {
		s.out.Note("%d events wait for COMMAND: event %s is dropped", maxWaiting, st.key)
		return true
	}
	if s.queue = append(s.queue, st); len(s.queue) == 1 { // otherwise done wakes, or a retry is due
		s.wake()
	}
	return false
}

// done removes the event with that key from the queue after its last run.
func (s *states) done(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.keys) == 0 || s.queue[0].key != key {
		return
	}
	if s.queue = s.queue[1:]; len(s.queue) > 0 {
		s.wake()
	}
}

func (s *states) wake() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

func (s *states) answered() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.some
}

// follow updates the states until ctx is done. An agent that does not answer is an error
// only with --once, and before the first state; one that refuses is always an error.
func (s *states) follow(ctx context.Context, c *api.Client, o WatchOptions) {
	began := time.Now()
	var last error
	for take, err := range s.source(ctx, c, o) {
		if err == nil {
			err = take(s)
		}
		last = err
		settling := errors.Is(err, api.ErrUnsettled)
		code, _ := exit.CodeOf(err)
		switch {
		case err == nil:
			s.tell(well, nil)
		case ctx.Err() != nil:
			return
		case !s.answered() && settling && time.Since(began) < joinWait:
		case code == exit.Refused, !s.answered() && (o.Once || !settling && code != exit.Unavailable):
			s.failed <- err
			return
		case settling:
			s.tell(unsettled, err)
		default:
			s.tell(away, err)
		}
	}
	if ctx.Err() == nil {
		s.failed <- last
	}
}

// tell prints a change of the agent's state.
func (s *states) tell(now trouble, why error) {
	if now == s.told {
		return
	}
	s.told = now
	switch now {
	case well:
		s.out.Note("the agent answers")
	case away:
		s.out.Note("%v; COMMAND is not run until it answers", why)
		if hint := s.host.UnreadHint(); hint != "" {
			s.out.Note("%s", hint)
		}
	case unsettled:
		s.out.Note("%v; COMMAND is not run until it does", why)
	}
}

// source yields a function for each list or event that adds it to the states. Until the agent
// has answered, it looks for its address again after each error: only a running agent shows
// which socket it has.
func (s *states) source(ctx context.Context, c *api.Client, o WatchOptions) iter.Seq2[func(*states) error, error] {
	return func(yield func(func(*states) error, error) bool) {
		start := time.Now()
		for waited, moved := false, true; moved; waited = true {
			moved = false
			for take, err := range sourceAt(ctx, c, o, start, waited) {
				if !yield(take, err) {
					return
				}
				if s.answered() {
					continue
				}
				if now, err := s.host.Client(); err == nil && now.Addr() != c.Addr() && s.host.UnreadHint() == "" {
					c = now
					moved = true
					break
				}
			}
		}
	}
}

// sourceAt is source for one address. waited is true if no agent answered at start.
func sourceAt(ctx context.Context, c *api.Client, o WatchOptions, start time.Time, waited bool) iter.Seq2[func(*states) error, error] {
	return func(yield func(func(*states) error, error) bool) {
		switch {
		case len(o.Events) > 0:
			followEvents(ctx, c, o.Events, start, waited, yield)
		case o.Members:
			for m, err := range c.FollowMembers(ctx, api.MembersQuery{}, api.FollowOptions{}) {
				if !yield(func(s *states) error { return s.putMembers(m) }, err) {
					return
				}
			}
		default:
			for g, err := range c.FollowService(ctx, o.Service, o.Query, api.FollowOptions{}) {
				g.Since, g.Nodes = 0, nil // COMMAND reads all instances
				if !yield(func(s *states) error { return s.putService(g) }, err) {
					return
				}
			}
		}
	}
}

// followEvents yields the events with these names. Those that were sent before the start are
// marked as past: those that the agent knew then, and those that are older than start.
// An agent learns of older events when it joins the cluster.
func followEvents(ctx context.Context, c *api.Client, names []string, start time.Time, waited bool, yield func(func(*states) error, error) bool) {
	began := func(s *states) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.some = true
		return nil
	}
	status, err := c.Status(ctx)
	waited = waited || err != nil
	for ; err != nil; status, err = c.Status(ctx) {
		if !yield(nil, err) {
			return
		}
		select {
		case <-time.After(askAgain):
		case <-ctx.Done():
		}
	}
	if !yield(began, nil) {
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
		take := func(s *states) error {
			if e.User != nil && handlers[e.User.Name] != nil {
				handler := handlers[e.User.Name]
				known := e.Instance == last.Instance && e.Seq <= last.Seq
				age := time.Duration(e.User.AgeMS) * time.Millisecond
				if known { // for later events the clock may have been set back since
					age += max(status.AsOf.Sub(e.At), 0)
				}
				past := known && !waited || age > time.Since(start)
				st := state{key: e.User.ID, body: []byte(e.User.Payload), env: []string{
					"PEER_EVENT_ID=" + e.User.ID, "PEER_EVENT_NAME=" + e.User.Name, "PEER_EVENT_FROM=" + e.Member.Name,
				}}
				if e.User.WaitMS > 0 {
					st.handler = handler
				}
				if s.add(st, past) && st.handler != nil && !known {
					_ = handler.Answer(ctx, st.key, -1, nil) // else the sender waits in vain
				}
			}
			return nil
		}
		if !yield(take, err) {
			return
		}
	}
}

// putService puts g. Changes of loads, round-trip times and check results are ignored.
func (s *states) putService(g api.ServiceGroup) error {
	live := 0
	plain := make([]api.ServiceInstance, len(g.Instances))
	for i, x := range g.Instances {
		if x.Eligible {
			live++
		}
		plain[i] = api.ServiceInstance{
			ID: x.ID, Node: x.Node, Addr: x.Addr, Port: x.Port, Tags: x.Tags, Weight: x.Weight, Health: x.Health, Meta: x.Meta,
			State: x.State, Eligible: x.Eligible, Draining: x.Draining, DrainReason: x.DrainReason, NodeTags: x.NodeTags,
		}
	}
	return s.putList(g, plain, "PEER_WATCH_SERVICE="+g.Name, fmt.Sprintf("PEER_WATCH_LIVE=%d", live))
}

// putMembers puts m. Changes of heartbeats and round-trip times are ignored.
func (s *states) putMembers(m api.Members) error {
	live := 0
	plain := make([]api.Member, len(m.Members))
	for i, x := range m.Members {
		if x.Eligible {
			live++
		}
		plain[i] = api.Member{
			Name: x.Name, Instance: x.Instance, Addr: x.Addr, State: x.State, Cause: x.Cause, Version: x.Version,
			Tags: x.Tags, Services: x.Services, Eligible: x.Eligible, Draining: x.Draining, DrainReason: x.DrainReason,
		}
	}
	return s.putList(m, plain, fmt.Sprintf("PEER_WATCH_LIVE=%d", live))
}

// putList puts doc. The state counts as changed when matters changes.
func (s *states) putList(doc, matters any, env ...string) error {
	body, err := json.Marshal(doc)
	if err != nil {
		return fmt.Errorf("write COMMAND's input: %w", err)
	}
	key, err := json.Marshal(matters)
	if err != nil {
		return fmt.Errorf("write COMMAND's input: %w", err)
	}
	s.put(state{key: string(key), body: append(body, '\n'), env: env})
	return nil
}
