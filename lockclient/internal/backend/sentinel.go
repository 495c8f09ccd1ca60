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

	"github.com/peerhq/peer/internal/base/naming"
)

const (
	// pollInterval is how often the Sentinels are polled, and pollIntervalDown how often while
	// dials fail: work should go on within a second of a failover.
	pollInterval     = time.Second
	pollIntervalDown = pollInterval / 4
	// reuseAnswerFor is how long dials reuse a Sentinel's answer. An error is reused for
	// pollInterval.
	reuseAnswerFor = 50 * time.Millisecond
	// majorityWait is how long a dial waits for a majority of answers if a primary is known
	// already.
	majorityWait = time.Second
	// answerTTL is how long the last answer of a silent Sentinel is used in choosing the primary.
	// It must expire, because reinstalled Sentinels restart their configuration epoch (a failover
	// counter) at 0, and the old answer would outrank theirs.
	answerTTL = 30 * time.Second
	// discoveryInterval is how often a Sentinel from the URL is asked for the other Sentinels.
	discoveryInterval = time.Minute
	// maxDiscovered bounds the Sentinels that are used besides the ones in the URL.
	maxDiscovered = 16
)

// sentinels finds the primary, by the rule of the Sentinels themselves: all are asked, and
// the highest configuration epoch wins. go-redis's FailoverClient relies on a single Sentinel,
// which may be cut off together with an old primary that still grants locks.
type sentinels struct {
	b         *Backend
	lifetime  context.Context
	name      string                          // name under which the Sentinels monitor the primary
	newClient func(addr string) *redis.Client // creates a Sentinel's client, without connecting
	listed    []*sentinel                     // the Sentinels in the URL
	// serverOptions are the options for a Redis server, without an address or a dialer.
	serverOptions    redis.Options
	needsManualSetup bool // see failover.Survey

	mu         sync.Mutex
	discovered []*sentinel   // further Sentinels that a listed one has reported
	pollEnded  chan struct{} // closed and replaced whenever a poll ends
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

// A sentinel is one Sentinel. Its mutable fields are guarded by sentinels.mu.
type sentinel struct {
	rdb           *redis.Client
	lastPoll      *poll       // latest poll; nil before the first
	failing       bool        // the last poll failed
	view          primaryView // its last answer
	viewChanged   time.Time   // when view last changed; zero if it never has
	lastReply     time.Time   // when it last answered
	lastDiscovery time.Time   // start of discoveryInterval: its last discovery, or a later failure
}

// A primaryView is one Sentinel's view of the primary.
type primaryView struct {
	addr  string
	epoch uint64 // rises at each failover
}

// A poll is one request to a Sentinel. It is guarded by sentinels.mu.
type poll struct {
	began time.Time
	// worthWaiting says whether findPrimary waits for this poll although a primary is known. It is
	// true if the previous poll of this Sentinel did not fail, or if all are failing.
	worthWaiting bool
	ended        bool
	err          error
}

func newSentinels(b *Backend, name string, addrs []string, open func(string) *redis.Client) *sentinels {
	s := &sentinels{b: b, lifetime: b.lifetime, name: name, newClient: open, pollEnded: make(chan struct{}), primary: newTerm("")}
	for _, addr := range addrs {
		s.listed = append(s.listed, &sentinel{rdb: open(addr)})
	}
	return s
}

// close closes the clients. s.lifetime must be done already.
func (s *sentinels) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, node := range s.all() {
		node.rdb.Close()
	}
}

// term returns the current term.
func (s *sentinels) term() term {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.primary
}

// describe returns the address of the primary for display.
func (s *sentinels) describe() string { return cmp.Or(s.term().addr, s.b.Addr) }

// pollLoop polls the Sentinels until s.lifetime is done. While none answers, the last known primary
// remains in use.
func (s *sentinels) pollLoop() {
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

// dial calls dial for the primary, and again if the primary changes during a dial that fails.
func (s *sentinels) dial(ctx context.Context, dial func(context.Context, term) (net.Conn, error)) (net.Conn, error) {
	for {
		primary, err := s.findPrimary(ctx)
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

// findPrimary polls the Sentinels, and returns the primary once a majority has answered, so that a
// Sentinel that is cut off does not decide alone. If no more answers are likely, the recent answers
// suffice. The error is an *Error, ErrClosed, or the error of ctx.
func (s *sentinels) findPrimary(ctx context.Context) (term, error) {
	for polls := s.pollAll(); polls != nil; {
		s.mu.Lock()
		var answers int
		var errs []error
		var waitLeft time.Duration
		for _, p := range polls {
			switch {
			case p.err != nil:
				errs = append(errs, p.err)
			case p.ended:
				answers++
			case p.worthWaiting:
				waitLeft = max(waitLeft, majorityWait-time.Since(p.began))
			}
		}
		primary := s.primary
		known := len(s.recentlyAnswered(time.Now())) > 0
		ended := s.pollEnded
		s.mu.Unlock()
		failed := len(errs) == len(polls)
		if failed {
			polls = s.pollAll()
			if len(polls) > len(errs) {
				continue // the discovered Sentinels are being polled now too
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

// pollAll returns a poll for each Sentinel, the listed ones first. It reuses a running or recent
// poll, and otherwise starts one. It skips a discovered Sentinel if a listed one is working and has
// at least the same epoch. It returns nil once s.lifetime is done.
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
		last := node.lastPoll
		outdated := last != nil && last.ended && time.Since(last.began) >= reuseFor
		if last == nil || outdated {
			node.lastPoll = &poll{began: time.Now(), worthWaiting: !node.failing || outage}
			discover := listed && time.Since(node.lastDiscovery) >= discoveryInterval
			s.b.tasks.Go(func() { s.runPoll(node, discover) })
		}
		polls = append(polls, node.lastPoll)
	}
	return polls
}

// all returns the listed Sentinels, then the discovered ones. The caller holds s.mu.
func (s *sentinels) all() []*sentinel { return slices.Concat(s.listed, s.discovered) }

// query returns a Sentinel's view of the primary, and the other Sentinels if discover is set.
func (s *sentinels) query(rdb *redis.Client, discover bool) (primaryView, []map[string]string, error) {
	// The epoch comes first, so that the address is at least as new. SENTINEL MASTER also returns
	// an address, but that remains the old primary's until all replicas follow the new primary.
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
		epochErr = nil
		err = addr.Err()
	}
	if at := addr.Val(); epochErr == nil && len(at) == 2 {
		return primaryView{net.JoinHostPort(at[0], at[1]), epoch}, others.Val(), nil // a failed discovery is ignored
	}
	return primaryView{}, nil, sentinelError(rdb.Options().Addr, cmp.Or(err, errNoPrimaryView))
}

var errNoPrimaryView = errors.New("its answer has no address or no epoch")

// runPoll carries out the poll node.lastPoll, and updates the primary from its answer.
func (s *sentinels) runPoll(node *sentinel, discover bool) {
	view, others, err := s.query(node.rdb, discover)
	s.mu.Lock()
	defer s.mu.Unlock()
	node.lastPoll.ended = true
	node.lastPoll.err = err
	node.failing = err != nil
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
	s.choosePrimary(node.lastReply)
	if discover {
		node.lastDiscovery = node.lastReply
	}
	if others != nil {
		s.setDiscovered(others)
	}
}

// choosePrimary makes the address with the highest epoch the primary. Epochs can tie, because
// reconfiguring the Sentinels by hand does not raise them. Then the address that most Sentinels
// report wins, and after that the most recently changed view. The caller holds s.mu.
//
// Ending the old term closes its connections. They are dialled again, and the new subscription
// makes all holders renew and all waiters retry. The failures of the old primary say nothing about
// the new one, so the dial rate limit is reset and retries that are backing off are woken.
func (s *sentinels) choosePrimary(now time.Time) {
	recent := s.recentlyAnswered(now)
	if len(recent) == 0 {
		return // the answer came from a Sentinel that has since been dropped
	}
	votes := map[primaryView]int{}
	for _, node := range recent {
		if !node.failing {
			votes[node.view]++
		}
	}
	best := slices.MaxFunc(recent, func(a, b *sentinel) int {
		return cmp.Or(cmp.Compare(a.view.epoch, b.view.epoch), cmp.Compare(votes[a.view], votes[b.view]), a.viewChanged.Compare(b.viewChanged))
	})
	if best.view.addr != s.primary.addr {
		s.b.dialer.limiter.reset()
		s.primary.end()
		s.primary = newTerm(best.view.addr)
	}
}

// recentlyAnswered returns the Sentinels that have answered within answerTTL. The caller holds
// s.mu.
func (s *sentinels) recentlyAnswered(now time.Time) []*sentinel {
	return slices.DeleteFunc(s.all(), func(node *sentinel) bool { return now.Sub(node.lastReply) >= answerTTL })
}

// setDiscovered replaces the discovered Sentinels with the ones in a reply to SENTINEL SENTINELS,
// healthy ones first. Sentinels that are reported as down are kept too, because the replying one
// may be the one that is cut off. The caller holds s.mu.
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
				s.discovered = append(s.discovered, &sentinel{rdb: s.newClient(addr)})
			}
		}
	}
	for _, node := range old {
		node.rdb.Close()
	}
}

// sentinelError classifies the error of the Sentinel at addr, with advice that fits a Sentinel.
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
		e.Fix = "Sentinels have their own password: check " + naming.Choose("Config.SentinelPasswordFile", "redis.sentinel_password_file") +
			", and sentinel_username in the url"
	case e.Cause == CauseCommand:
		e.Fix = "list Sentinels in the redis url, or write redis:// in it"
	case e.Cause == CauseRefused:
		e.Fix = strings.Replace(e.Fix, "redis-server", "a Sentinel", 1)
	}
	return e
}

// mostRecoverable returns the error of the Sentinel that is most likely to recover, since one
// working Sentinel is enough.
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
