package backend

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// pollInterval is how often the Sentinels are asked, and askEveryDown how often while dials
	// fail: work should go on within a second of a failover.
	pollInterval     = time.Second
	pollIntervalDown = pollInterval / 4
	// reuseAnswerFor is how long all dials share one answer. They share an error for askEvery.
	reuseAnswerFor = 50 * time.Millisecond
	// majorityWait is how long dials wait for an answer, if they know a primary without it.
	majorityWait = time.Second
	// trustFor is how long the last answer of a silent Sentinel counts. It cannot count for
	// ever, because Sentinels that are set up anew begin at epoch 0.
	trustFor = 30 * time.Second
	// discoveryInterval is how often a Sentinel is asked which others there are.
	discoveryInterval = time.Minute
	maxDiscovered     = 16
)

// sentinels finds the primary, by the rule of the Sentinels themselves: all are asked, and
// the highest configuration epoch wins. go-redis's FailoverClient believes one of them, which
// may be cut off together with an old primary that still grants locks.
type sentinels struct {
	b        *Backend
	lifetime context.Context
	name     string                          // of the primary
	open     func(addr string) *redis.Client // does not use the network
	listed   []*sentinel                     // in the URL

	mu         sync.Mutex
	discovered []*sentinel   // named by a listed one
	pollEnded  chan struct{} // closed and replaced when a question ends
	primary    term
}

// A term is the time in which the server at addr is the primary. Connections to it are closed
// at its end.
type term struct {
	context.Context
	end  context.CancelFunc
	addr string // empty until a Sentinel has answered
}

func newTerm(addr string) term {
	ctx, end := context.WithCancel(context.Background())
	return term{ctx, end, addr}
}

// A sentinel is one Sentinel. What changes is guarded by sentinels.mu.
type sentinel struct {
	rdb           *redis.Client
	lastPoll      *poll // nil before the first
	failing       bool  // its last question ended with an error
	view          primaryView
	viewChanged   time.Time // when it began to say so; zero if it never said anything else
	lastReply     time.Time // when it last answered
	lastDiscovery time.Time // when it last named the other Sentinels, or has failed since
}

// A primaryView is what a Sentinel knows of the primary.
type primaryView struct {
	addr  string
	epoch uint64 // rises at each failover
}

// A poll is one request to a Sentinel. It is guarded by sentinels.mu.
type poll struct {
	began        time.Time
	worthWaiting bool // worth waiting for: its Sentinel has not failed last time, or all have
	ended        bool
	err          error
}

func newSentinels(b *Backend, name string, addrs []string, open func(string) *redis.Client) *sentinels {
	s := &sentinels{b: b, lifetime: b.lifetime, name: name, open: open, pollEnded: make(chan struct{}), primary: newTerm("")}
	for _, addr := range addrs {
		s.listed = append(s.listed, &sentinel{rdb: open(addr)})
	}
	return s
}

// close closes the clients. s.life has ended before.
func (s *sentinels) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, node := range s.all() {
		node.rdb.Close()
	}
}

// term returns the present term.
func (s *sentinels) term() term {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.primary
}

// describe returns the address of the primary for people.
func (s *sentinels) describe() string { return cmp.Or(s.term().addr, s.b.Addr) }

// follow asks the Sentinels until s.life ends. While none answers, the primary stays.
func (s *sentinels) follow() {
	for {
		every := pollInterval
		if s.b.dialer.limiter.failing.Load() {
			every = pollIntervalDown
		}
		if !sleep(s.lifetime, every, nil) {
			return
		}
		s.pollAll()
	}
}

// dial calls dial for the primary, and again if that is replaced meanwhile.
func (s *sentinels) dial(ctx context.Context, dial func(context.Context, term) (net.Conn, error)) (net.Conn, error) {
	for {
		primary, err := s.find(ctx)
		if err != nil {
			return nil, err
		}
		attempt, cancel := context.WithCancel(ctx)
		stop := context.AfterFunc(primary, cancel)
		conn, err := dial(attempt, primary)
		stop()
		cancel()
		if err == nil || primary.Err() == nil || ctx.Err() != nil {
			return conn, err
		}
	}
}

// find asks the Sentinels, and returns the primary once most have answered, so that one which is
// cut off does not decide alone. If no more answers are likely, those it trusts have to do. The
// error is an *Error, ErrClosed, or ctx's.
func (s *sentinels) find(ctx context.Context) (term, error) {
	for polls := s.pollAll(); polls != nil; {
		s.mu.Lock()
		var answers int
		var errs []error
		var waitLeft time.Duration
		for _, q := range polls {
			switch {
			case q.err != nil:
				errs = append(errs, q.err)
			case q.ended:
				answers++
			case q.worthWaiting:
				waitLeft = max(waitLeft, majorityWait-time.Since(q.began))
			}
		}
		primary, known, ended := s.primary, len(s.trusted(time.Now())) > 0, s.pollEnded
		s.mu.Unlock()
		failed := len(errs) == len(polls)
		if failed {
			if polls = s.pollAll(); len(polls) > len(errs) {
				continue // with the spares
			}
		}
		var timeout <-chan time.Time
		switch {
		case answers > len(polls)/2, known && waitLeft == 0:
			return primary, nil
		case failed:
			return term{}, mostRecoverable(errs[:len(s.listed)])
		case waitLeft > 0:
			timeout = time.After(waitLeft)
		}
		select {
		case <-ended:
		case <-timeout:
		case <-ctx.Done():
			return term{}, ctx.Err()
		}
	}
	return term{}, ErrClosed
}

// pollAll returns a question for each Sentinel, the listed ones first: an open or recent one, or
// else a new one. It leaves out a spare if a listed one works and knows as much. It returns nil
// after s.life.
func (s *sentinels) pollAll() (polls []*poll) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lifetime.Err() != nil {
		return nil
	}
	all := s.all()
	outage := !slices.ContainsFunc(all, func(node *sentinel) bool { return !node.failing })
	for i, node := range all {
		listed := i < len(s.listed)
		if !listed && slices.ContainsFunc(s.listed, func(l *sentinel) bool { return !l.failing && l.view.epoch >= node.view.epoch }) {
			continue
		}
		reuseFor := reuseAnswerFor
		if node.failing {
			reuseFor = pollInterval
		}
		if q := node.lastPoll; q == nil || q.ended && time.Since(q.began) >= reuseFor {
			node.lastPoll = &poll{began: time.Now(), worthWaiting: !node.failing || outage}
			discover := listed && time.Since(node.lastDiscovery) >= discoveryInterval
			s.b.tasks.Go(func() { s.runPoll(node, discover) })
		}
		polls = append(polls, node.lastPoll)
	}
	return polls
}

// all returns the listed Sentinels, then the spares. The caller holds s.mu.
func (s *sentinels) all() []*sentinel { return slices.Concat(s.listed, s.discovered) }

// query returns the claim of a Sentinel, and if names is set the other Sentinels.
func (s *sentinels) query(rdb *redis.Client, discover bool) (primaryView, []map[string]string, error) {
	// The epoch comes first, so that the address is at least as new. The address beside the
	// epoch is of no use: it is the old one until all replicas follow the new primary.
	state := redis.NewMapStringStringCmd(s.lifetime, "sentinel", "master", s.name)
	addr := redis.NewStringSliceCmd(s.lifetime, "sentinel", "get-master-addr-by-name", s.name)
	others := redis.NewMapStringStringSliceCmd(s.lifetime, "sentinel", "sentinels", s.name)
	cmds := []redis.Cmder{state, addr}
	if discover {
		cmds = append(cmds, others)
	}
	pipe := rdb.Pipeline()
	_ = pipe.BatchProcess(s.lifetime, cmds...) // only queues them
	_, err := pipe.Exec(s.lifetime)
	epoch, epochErr := strconv.ParseUint(state.Val()["config-epoch"], 10, 64)
	if redis.HasErrorPrefix(state.Err(), "NOPERM") { // without epochs, most votes win
		epochErr, err = nil, addr.Err()
	}
	if at := addr.Val(); epochErr == nil && len(at) == 2 {
		return primaryView{net.JoinHostPort(at[0], at[1]), epoch}, others.Val(), nil // locks work without the others
	}
	return primaryView{}, nil, sentinelError(rdb.Options().Addr, cmp.Or(err, errNoPrimaryView))
}

var errNoPrimaryView = errors.New("its answer has no address or no epoch")

// runPoll carries out the last question to one.
func (s *sentinels) runPoll(node *sentinel, discover bool) {
	view, others, err := s.query(node.rdb, discover)
	s.mu.Lock()
	defer s.mu.Unlock()
	node.lastPoll.ended, node.lastPoll.err, node.failing = true, err, err != nil
	close(s.pollEnded)
	s.pollEnded = make(chan struct{})
	if err != nil && !node.lastDiscovery.IsZero() {
		node.lastDiscovery = time.Now() // after a restart it may not know the others yet
	}
	if err != nil || s.lifetime.Err() != nil {
		return
	}
	node.lastReply = time.Now()
	if node.view != view && node.view != (primaryView{}) {
		node.viewChanged = node.lastReply
	}
	node.view = view
	s.choose(node.lastReply)
	if discover {
		node.lastDiscovery = node.lastReply
	}
	if others != nil {
		s.setDiscovered(others)
	}
}

// choose follows the claim with the highest epoch. A switch by hand raises no epoch: then most
// votes win, and then the latest change. The caller holds s.mu.
//
// Users dial the connections of the old term again, and a new subscription makes all holders
// renew and all waiters ask again. The failures of the old primary say nothing about the new
// one, so they delay no dial and no attempt.
func (s *sentinels) choose(now time.Time) {
	trusted := s.trusted(now)
	if len(trusted) == 0 {
		return // only a former spare has answered
	}
	votes := map[primaryView]int{}
	for _, node := range trusted {
		if !node.failing {
			votes[node.view]++
		}
	}
	best := slices.MaxFunc(trusted, func(a, b *sentinel) int {
		return cmp.Or(cmp.Compare(a.view.epoch, b.view.epoch), cmp.Compare(votes[a.view], votes[b.view]), a.viewChanged.Compare(b.viewChanged))
	})
	if best.view.addr != s.primary.addr {
		s.b.dialer.limiter.reset()
		s.primary.end()
		s.primary = newTerm(best.view.addr)
	}
}

// trusted returns the Sentinels whose claims count. The caller holds s.mu.
func (s *sentinels) trusted(now time.Time) []*sentinel {
	return slices.DeleteFunc(s.all(), func(node *sentinel) bool { return now.Sub(node.lastReply) >= trustFor })
}

// setDiscovered makes the Sentinels in a reply to SENTINEL SENTINELS the spares, those that are up
// first. The others count too: the one that replies may be cut off. The caller holds s.mu.
func (s *sentinels) setDiscovered(others []map[string]string) {
	old := s.discovered
	s.discovered = nil
	for _, down := range []bool{false, true} {
		for _, other := range others {
			addr := net.JoinHostPort(other["ip"], other["port"])
			hasAddr := func(node *sentinel) bool { return node.rdb.Options().Addr == addr }
			if strings.Contains(other["flags"], "s_down") != down || len(s.discovered) == maxDiscovered || slices.ContainsFunc(s.all(), hasAddr) {
				continue
			}
			if i := slices.IndexFunc(old, hasAddr); i >= 0 {
				s.discovered = append(s.discovered, old[i])
				old = slices.Delete(old, i, i+1)
			} else {
				s.discovered = append(s.discovered, &sentinel{rdb: s.open(addr)})
			}
		}
	}
	for _, node := range old {
		node.rdb.Close()
	}
}

// sentinelError explains the error of the Sentinel at addr.
func sentinelError(addr string, err error) error {
	err = classifyError(addr, err)
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return err
	}
	e.text = "asked as a Sentinel: " + e.Error()
	switch {
	case e.Cause == CausePassword && e.Fix == unneededPasswordFix:
		e.Fix = "the Sentinel has no password set: remove sentinel_password from the settings"
	case e.Cause == CausePassword:
		e.Fix = "the Sentinel's password is not that of Redis: check redis.sentinel_password_file, and sentinel_username in the url"
	case e.Cause == CauseCommand:
		e.Fix = "list Sentinels in the redis url, or write redis:// in it"
	case e.Cause == CauseRefused:
		e.Fix = "is a Sentinel running there?"
	}
	return e
}

// mostRecoverable returns the error of the Sentinel that is likeliest to come back: one is enough.
func mostRecoverable(errs []error) error {
	rank := func(err error) int {
		switch e, ok := errors.AsType[*Error](err); {
		case !ok:
			return 0
		case e.Action == Final:
			return 3
		case e.replied:
			return 2
		}
		return 1
	}
	return slices.MinFunc(errs, func(a, b error) int { return rank(a) - rank(b) })
}
