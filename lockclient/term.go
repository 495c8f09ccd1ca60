package lockclient

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient/internal/backend"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// A Term describes the current primary of a Redis. A new term begins after each failover, restart or loss
// of data, and when a former primary returns.
type Term struct {
	// Began is when a majority first confirmed this primary, on this host's clock, or zero if that is
	// not known. No lock is granted until its time to live has passed since then. The first term of a Redis
	// pauses no lock, so it counts from a day earlier.
	Began time.Time
	// Replicas is the number of replicas that respond.
	Replicas int
}

func termOf(t script.Term) Term {
	if t.Began == 0 {
		return Term{Replicas: t.Replicas}
	}
	return Term{Began: time.Now().Add(-t.Age), Replicas: t.Replicas}
}

func (c *Client) termQuery() script.TermQuery {
	return script.TermQuery{Prefix: c.cfg.Prefix, Servers: c.rules(), FirstSeen: c.terms.firstSeen.Load()}
}

// readTerm returns the current term. It writes only if the term needs a record or a review, or seems to
// lack replicas, and then as confirmTerm does.
func (c *Client) readTerm(ctx context.Context) (script.Term, error) {
	term, err := c.decodeTerm(c.store.run(ctx, c.termQuery().Read(), 0))
	settled := term.Reviewed && term.Replicas >= c.servers.replicas()
	if err != nil || settled {
		return term, err
	}
	return c.confirmTerm(ctx)
}

// reviewPauses are the pauses before the further steps of a review, each of which needs an answer from
// every healthy replica. The first is 0 because the WAIT has just asked them. Together they are about
// maxReplicaWait.
var reviewPauses = []time.Duration{0, 10 * time.Millisecond, 50 * time.Millisecond, 250 * time.Millisecond, 700 * time.Millisecond}

// confirmTerm returns the current term, and reviews or records it if necessary. It fails unless a
// majority confirms a write.
func (c *Client) confirmTerm(ctx context.Context) (script.Term, error) {
	for step := 0; ; step++ {
		term, err := c.probeTerm(ctx)
		switch {
		case err != nil || term.Reviewed || term.Began == 0:
			return term, err
		case step == len(reviewPauses) || !retry.Sleep(ctx, reviewPauses[step]):
			return term, c.undecidedError()
		}
	}
}

// probeTerm is confirmTerm with only one step of a review.
func (c *Client) probeTerm(ctx context.Context) (script.Term, error) {
	probe := c.runConfirmed(ctx, c.termQuery().Probe(), c.servers.within(maxReplicaWait))
	term, err := c.decodeTerm(probe)
	if err != nil {
		return term, err
	}
	term.Replicas = max(term.Replicas, probe.Confirmed) // a replica may have connected during the WAIT
	if err := c.checkConfirmedBy(probe, term.Replicas); err != nil || term.Began != 0 || c.usesMiniredis.Load() {
		return term, err
	}
	return c.recordTerm(ctx, term.ID, probe)
}

// recordTerm records the term id, if a majority has confirmed probe, a write of that term.
func (c *Client) recordTerm(ctx context.Context, id string, probe backend.Result) (script.Term, error) {
	if err := c.checkConfirmed(probe); err != nil {
		return script.Term{ID: id, Replicas: probe.Confirmed}, err
	}
	return c.decodeTerm(c.store.run(ctx, c.termQuery().Record(id), 0))
}

func (c *Client) decodeTerm(r backend.Result) (script.Term, error) {
	if r.Err != nil {
		return script.Term{}, r.Err
	}
	term, err := script.DecodeTerm(r.Value)
	if c.detectMiniredis(err) {
		return script.Term{Reviewed: true}, nil
	}
	c.terms.remember(term.Began)
	return term, c.explainRefusal(err)
}

const (
	// termCheckInterval equals the backend's ping interval. The backend pings only an idle connection, so
	// the checks replace its pings and add no traffic.
	termCheckInterval = 2 * time.Second
	// termRetryInterval follows a failed check. Each delay in recording a term prolongs the pause.
	termRetryInterval = 250 * time.Millisecond
	// firstTermCheckDelay spares a short-lived process the check.
	firstTermCheckDelay = 50 * time.Millisecond
	// transferTime is how long a planned switch may need to pass the old term on, which ends the pause. A younger
	// term is logged only at the next check.
	transferTime = time.Second
	// lagCheckInterval is how long a client with Config.OnForecast goes without a confirmed write. A
	// replica that lags keeps reporting every second, so only a write reveals it.
	lagCheckInterval = 10 * time.Second
)

// A termWatcher records each new term, so that the pause runs out even if nobody asks for a lock. It
// also knows whether the primary has a majority. Only its goroutine changes that state, so that the
// log and the statistics do not follow the outcome of each request.
//
// With Config.AllowTwoHolders it does not run, and its state is zero.
type termWatcher struct {
	c         *Client
	wake      chan struct{} // capacity 1
	doubted   atomic.Bool   // a write was not confirmed since the last check
	confirmed atomic.Bool   // a write was confirmed since the last check
	firstSeen atomic.Int64  // see script.TermQuery
	trusted   atomic.Pointer[trustedTerm]

	mu      sync.Mutex
	term    Term
	evicts  bool          // see script.Term
	problem error         // no majority, or a refusal of the commands that the rules need
	news    chan struct{} // closed and replaced by announce
}

// remember notes that this client has seen the term that began at that time, unless the time is 0.
func (w *termWatcher) remember(began int64) { w.firstSeen.CompareAndSwap(0, began) }

// checkSoon ends the pause between two checks.
func (w *termWatcher) checkSoon() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// doubtMajority makes the next check test the replicas with a write. They may respond, but lag.
func (w *termWatcher) doubtMajority() { w.doubted.Store(true) }

func (w *termWatcher) recordConfirmation() { w.confirmed.Store(true) }

// confirmOrAwaitNews fails unless a majority confirms a write. If the primary lacks one, it returns only
// when another attempt is worthwhile, because thousands of failed requests may be waiting to withdraw.
func (w *termWatcher) confirmOrAwaitNews(ctx context.Context) error {
	w.mu.Lock()
	news := w.news
	w.mu.Unlock()
	_, err := w.c.confirmTerm(ctx)
	if errors.Is(err, ErrNotReplicated) {
		select {
		case <-news:
		case <-ctx.Done():
		case <-w.c.store.lifetime.Done():
		}
	}
	return err
}

// announce wakes the callers of confirmOrAwaitNews. run calls it when a check succeeds, or finds that the
// primary has changed or become unreachable.
func (w *termWatcher) announce() {
	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.news)
	w.news = make(chan struct{})
}

// state returns the term, and why a lock with the client's own time to live cannot be granted, or nil.
func (w *termWatcher) state() (Term, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	left := time.Until(w.term.Began.Add(w.c.cfg.TTL))
	if w.problem == nil && left > 0 {
		return w.term, w.c.pausedError(left, w.evicts)
	}
	return w.term, w.problem
}

// run checks the term until the client closes.
func (w *termWatcher) run() {
	ctx := w.c.store.lifetime
	var recorded, previous script.Term
	var lastBegan int64
	mustWrite := true // the first check also tests the permission for WAIT
	watchesLag := w.c.cfg.OnForecast != nil && w.c.servers.replicas() > 0
	lastConfirmed := time.Now()
	for pause := firstTermCheckDelay; w.sleep(ctx, pause); {
		check := w.c.readTerm
		doubted := w.doubted.Swap(false)
		mayLag := watchesLag && !w.confirmed.Load() && time.Since(lastConfirmed) >= lagCheckInterval
		if doubted || mustWrite || mayLag {
			check = w.c.confirmTerm
		}
		term, err := check(ctx)
		if w.c.usesMiniredis.Load() {
			return
		}
		w.trust(term, err)
		if w.confirmed.Swap(false) {
			lastConfirmed = time.Now()
		}
		if err == nil || term.ID != previous.ID {
			w.announce()
		}
		if term.Began != 0 && term.Began != cmp.Or(lastBegan, w.firstSeen.Load()) {
			// Redis may have lost a hold whose next renewal is due only after the pause of a shorter time to live.
			w.c.requests.retryAll(nil)
		}
		lastBegan = cmp.Or(term.Began, lastBegan)
		previous = term
		mustWrite = err != nil
		pause = termCheckInterval
		unsettled := err != nil || term.Began == 0
		if unsettled && !isFinal(err) {
			pause = termRetryInterval
		}
		if err != nil && !concernsMajority(err) { // an outage, which the backend reports
			continue
		}
		w.setState(term, err)
		mayBeTransferred := term.Age < transferTime && !term.Evicts
		if term.Began != 0 && !mayBeTransferred {
			w.logPause(recorded, term)
			recorded = term
		}
	}
}

// logPause logs if term pauses locks for a new reason. before is the last term that had a record.
func (w *termWatcher) logPause(before, term script.Term) {
	isYoung := func(t script.Term) bool { return t.Began != 0 && t.Age < w.c.cfg.TTL }
	isNew := term.ID != before.ID || term.Began != before.Began
	keepsEvicting := isYoung(before) && before.Evicts
	switch log := w.c.cfg.Logger; {
	case !isNew || !isYoung(term):
	case !term.Evicts:
		log.Warn("redis has restarted, failed over or lost data; each lock is paused for its time to live",
			"addr", w.c.store.Addr, "since", term.Age.Round(time.Second))
	case !keepsEvicting:
		log.Warn("redis evicts keys; no lock can be acquired", "addr", w.c.store.Addr, "err", w.c.evictionError())
	}
}

// concernsMajority reports whether err, from a check, comes from the rules rather than from an
// outage.
func concernsMajority(err error) bool {
	u, ok := errors.AsType[*UnavailableError](err)
	refused := ok && (u.Cause == CausePermission || u.Cause == CauseCommand)
	return refused || errors.Is(err, ErrNotReplicated)
}

// setState stores the result of a check, and logs the beginning and the end of a problem.
func (w *termWatcher) setState(term script.Term, problem error) {
	w.mu.Lock()
	hadProblem := w.problem != nil
	w.term = termOf(term)
	w.evicts = term.Evicts
	w.problem = problem
	w.mu.Unlock()
	switch log := w.c.cfg.Logger; {
	case problem != nil && !hadProblem:
		log.Warn("redis cannot confirm locks; none can be acquired or renewed", "addr", w.c.store.Addr, "err", problem)
	case problem == nil && hadProblem:
		log.Info("redis confirms locks again", "addr", w.c.store.Addr)
		w.c.requests.retryAll(nil) // holders renew now instead of after their backoff
	}
}

// sleep waits for d or checkSoon, and reports whether ctx is still active.
func (w *termWatcher) sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-w.wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
