package checks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

var (
	// ErrUnknown means that the service has no checks.
	ErrUnknown = errors.New("no such check")
	// ErrNotTTL means that the service has checks, but none of kind ttl.
	ErrNotTTL = errors.New("not a ttl check")
)

// Config configures a Checker.
type Config struct {
	// Dial connects to a target. Default: net.Dialer.DialContext.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// OnChange is called after the health, cause or lateness of a check of the service called name has
	// changed, from several goroutines. It must not block for long and must not call
	// Close. Default: none.
	OnChange func(name string)
	// OnPass is called, under the same rules, after a passing probe if the latest probes of the
	// service's other checks have passed too. The earliest of them started at began. Default: none.
	OnPass func(name string, began time.Time)
	// Logger gets a line for the first result of a check and for every change. Default:
	// none.
	Logger hclog.Logger
	// Muted reports whether the results of the service called name are currently left out of the
	// log. Default: they never are.
	Muted func(name string) bool
}

// Status is the state of one check.
type Status struct {
	Kind, Target string
	Health       string
	Output       string        // the reason, in one line
	Cause        string        // the reason as a fixed phrase; empty while passing, and before the first result
	Since        time.Time     // when Health last changed
	Checked      time.Time     // when the last result came; zero before the first
	Took         time.Duration // the duration of the last probe
	Late         bool          // the probes time out, but a good answer follows
}

// Checker runs the checks of this host's services. All methods may be called from any
// goroutine.
//
// Goroutines: each check has its own, so that a target that does not answer delays no other check.
// Close stops them and waits for them.
type Checker struct {
	cfg    Config
	ctx    context.Context // done when Close begins
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu     sync.Mutex
	checks map[string][]*check // by service name, in the order given to Set
	closed bool
}

// check is one check of a service. The Checker's mu guards the fields from status on.
type check struct {
	service  string // the name of the service
	spec     Spec
	ctx      context.Context
	cancel   context.CancelFunc
	reported chan struct{} // signals a call of Report
	recheck  chan struct{} // signals a call of Recheck

	status    Status
	streak    int // consecutive results better than status.Health; negative if they are worse
	causes    causeStreak
	recovery  recovery
	lateness  lateness
	passBegan time.Time // when the latest probe started; zero unless it passed
}

// Start returns a Checker without checks.
func Start(cfg Config) *Checker {
	if cfg.Dial == nil {
		cfg.Dial = new(net.Dialer).DialContext
	}
	if cfg.OnChange == nil {
		cfg.OnChange = func(string) {}
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	c := &Checker{cfg: cfg, checks: map[string][]*check{}}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Set replaces the checks of the service called name; without specs it removes them. The service's
// health is the worst result of its checks. A check with an unchanged spec keeps running. A new
// check with the same address and ID as an old one inherits the old status, unless that is
// critical, so that changing an interval does not take a service out of load balancing. Set returns
// the error of [Spec.Validate] for an invalid spec.
func (c *Checker) Set(name string, specs ...Spec) error {
	for _, s := range specs {
		if err := s.Validate(); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil
	}
	previous := c.checks[name]
	unmatched := previous
	var current []*check
	for _, s := range specs {
		s = s.withDefaults()
		if i := slices.IndexFunc(unmatched, func(chk *check) bool { return reflect.DeepEqual(chk.spec, s) }); i >= 0 {
			current = append(current, unmatched[i])
			unmatched = slices.Concat(unmatched[:i], unmatched[i+1:])
		} else {
			current = append(current, c.start(name, s, previous))
		}
	}
	for _, chk := range unmatched {
		chk.cancel()
	}
	c.checks[name] = current
	if len(current) == 0 {
		delete(c.checks, name)
	}
	return nil
}

// start starts a check of a service. previous contains the service's old checks. The caller holds
// c.mu.
func (c *Checker) start(name string, spec Spec, previous []*check) *check {
	chk := &check{service: name, spec: spec, reported: make(chan struct{}, 1), recheck: make(chan struct{}, 1)}
	chk.ctx, chk.cancel = context.WithCancel(c.ctx)
	chk.status = Status{Kind: spec.Kind(), Target: spec.Target(), Health: cmp.Or(spec.Initial, Critical), Output: "not checked yet", Since: time.Now()}
	if spec.TTL != 0 {
		chk.status.Output = "no report yet"
	}
	var same []Status // the statuses of old checks with the same address and ID
	for _, old := range previous {
		if old.spec.address() == spec.address() && old.spec.ID == spec.ID {
			same = append(same, old.status)
			chk.lateness.hasPassed = chk.lateness.hasPassed || old.lateness.hasPassed
		}
	}
	if len(same) > 0 && Worst(same).Health != Critical {
		chk.status = Worst(same)
		chk.status.Kind = spec.Kind()
		chk.status.Target = spec.Target()
	}
	c.wg.Go(func() { c.watch(chk) })
	return chk
}

// Status returns the status of the worst check of the service called name, or false if it
// has no checks.
func (c *Checker) Status(name string) (Status, bool) {
	all := c.Statuses(name)
	if len(all) == 0 {
		return Status{}, false
	}
	return Worst(all), true
}

// Statuses returns the status of each check of the service called name, in the order of Set.
func (c *Checker) Statuses(name string) []Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []Status
	for _, chk := range c.checks[name] {
		out = append(out, chk.status)
	}
	return out
}

// Report sets the health that a service reports about itself, for its checks of kind ttl. The
// report is valid for the TTL. The error is ErrUnknown or ErrNotTTL.
func (c *Checker) Report(name, health, output string) error {
	return c.applyReport(name, -1, health, output, time.Time{})
}

// ReportOne is like Report, but only for the check with index i in the order given to Set.
func (c *Checker) ReportOne(name string, i int, health, output string) error {
	return c.applyReport(name, i, health, output, time.Time{})
}

// Restore is like ReportOne, for a report that was made at an earlier time, before a restart. It
// ignores a report that has expired, lies in the future, or is older than the check's last one.
func (c *Checker) Restore(name string, i int, health, output string, at time.Time) {
	if !at.IsZero() {
		_ = c.applyReport(name, i, health, output, at) // the checks may have changed since
	}
}

// applyReport applies a service's report to its TTL check at index, or to all its TTL checks if
// index is negative. at is the time of a restored report, and zero for a new report.
func (c *Checker) applyReport(name string, index int, health, output string, at time.Time) error {
	c.mu.Lock()
	if len(c.checks[name]) <= max(index, 0) {
		c.mu.Unlock()
		return ErrUnknown
	}
	hasTTLCheck := false
	var changed []*check
	for i, chk := range c.checks[name] {
		selected := index < 0 || i == index
		if chk.spec.TTL == 0 || !selected {
			continue
		}
		hasTTLCheck = true
		age := time.Since(at)
		outdated := age < 0 || age >= chk.spec.TTL || at.Before(chk.status.Checked)
		if !at.IsZero() && outdated {
			continue
		}
		healthChanged := chk.setHealth(health, output)
		causeChanged := chk.causes.update(&chk.status, result{health, causeReported, output}, healthChanged)
		if healthChanged || causeChanged {
			changed = append(changed, chk)
		}
		// Subtracting the age keeps the monotonic clock reading, so a step of the wall clock has no
		// effect.
		if !at.IsZero() {
			chk.status.Checked = chk.status.Checked.Add(-time.Since(at))
		}
		select {
		case chk.reported <- struct{}{}:
		default: // a signal is pending already
		}
	}
	c.mu.Unlock()
	if !hasTTLCheck {
		return ErrNotTTL
	}
	for _, chk := range changed {
		c.notifyChange(chk, health, output)
	}
	return nil
}

// Recheck says that the service called name may be back. Each of its checks that has found it
// unhealthy probes now, or recheckPause after its last probe, and allows a quick return. Recheck
// ignores the registrations and reopened ports of a service that keeps failing soon after them.
func (c *Checker) Recheck(name string, reason Reason) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, chk := range c.checks[name] {
		if chk.status.Health == Passing || chk.status.Checked.IsZero() {
			continue
		}
		allowed := chk.recovery.allow(reason)
		if allowed {
			select {
			case chk.recheck <- struct{}{}:
			default: // a signal is pending already
			}
		}
	}
}

// Close stops all checks and returns when the last one has ended.
func (c *Checker) Close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.cancel()
	c.wg.Wait()
}

// watch runs one check until it is cancelled.
func (c *Checker) watch(chk *check) {
	if chk.spec.TTL != 0 {
		c.watchTTL(chk)
		return
	}
	// Probe soon: the service is out of rotation until the first result. But many checks are set
	// together when an agent starts, so each gets a random delay that grows with their number.
	wait := rand.N(min(chk.spec.Interval/4, c.firstProbeWindow()) + 1)
	shortestPause := startingPause
	if chk.spec.Eager {
		wait = 0
		shortestPause = eagerPause
	}
	started := time.Now()
	starting := chk.spec.Eager || c.isCritical(chk) // the service has never been in rotation
	for c.pause(chk, wait) {
		recordedAt := c.runProbe(chk, starting && chk.spec.Eager)
		// A new random interval each time spreads the checks of hosts that started
		// together.
		jittered := chk.spec.Interval*9/10 + rand.N(chk.spec.Interval/5+1) // ± 10 %
		wait = jittered - time.Since(recordedAt)
		starting = starting && c.isCritical(chk)
		if starting {
			// The pause grows with the time since the start. So each pass that a service needs
			// comes at most about an eighth of its startup time late.
			wait = min(wait, shortestPause+time.Since(started)/8)
		}
		if c.confirmsQuickly(chk) {
			wait = min(wait, startingPause)
		}
	}
}

// The shortest pauses between the probes of a service that is starting. A host may have thousands of
// ordinary checks.
const (
	startingPause = 250 * time.Millisecond
	eagerPause    = 10 * time.Millisecond
)

// recheckPause bounds the probes that a service causes by registering in a loop.
const recheckPause = time.Second

// confirmsQuickly reports whether a better result awaits a confirmation that need not wait for the
// interval.
func (c *Checker) confirmsQuickly(chk *check) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return chk.streak > 0 && chk.spec.Rise == 0 && chk.recovery.quick
}

// isWarmingUp reports whether the check is counting better results toward an explicit Rise.
func (c *Checker) isWarmingUp(chk *check) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return chk.streak > 0 && chk.spec.Rise != 0
}

func (c *Checker) isCritical(chk *check) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return chk.status.Health == Critical
}

// firstProbeWindow returns the time over which first probes are spread: a millisecond for each
// service with checks, which is about the CPU time of a probe, and a quarter of a second at most.
func (c *Checker) firstProbeWindow() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return min(time.Duration(len(c.checks))*time.Millisecond, 250*time.Millisecond)
}

// runProbe probes once and records the result as soon as it is known. It returns when that was. With
// atOnce, Rise does not apply.
func (c *Checker) runProbe(chk *check, atOnce bool) (recordedAt time.Time) {
	began := time.Now()
	var recordedOutput string
	record := func(res result) {
		c.recordResult(chk, res, time.Since(began), atOnce)
		recordedAt = time.Now()
		recordedOutput = res.output
	}
	var res result
	if c.mayListen(chk) {
		res = c.probeAndListen(chk, record)
	} else {
		res = c.probe(chk.ctx, chk.spec, record)
	}
	if recordedAt.IsZero() {
		record(res)
		return recordedAt
	}
	// The probe has already recorded an early result. Recording it again would count it twice
	// toward Rise or Fall, so only the output is updated.
	c.mu.Lock()
	defer c.mu.Unlock()
	chk.status.Output = strings.Replace(chk.status.Output, recordedOutput, res.output, 1)
	return recordedAt
}

// recordResult records the result of a probe, and reports a change of health or cause. With
// atOnce, Rise does not apply.
func (c *Checker) recordResult(chk *check, res result, took time.Duration, atOnce bool) {
	health := res.health
	output := res.output
	c.mu.Lock()
	if chk.ctx.Err() != nil {
		c.mu.Unlock()
		return
	}
	chk.status.Took = took
	first := chk.status.Checked.IsZero()
	better := severity(health) < severity(chk.status.Health)
	changed := chk.observe(health, output)
	if !changed && atOnce {
		changed = chk.setHealth(health, output)
	}
	causeChanged := chk.causes.update(&chk.status, res, changed)
	latenessChanged := chk.lateness.observe(&chk.status, res)
	chk.recovery.observe(health, changed && better)
	if first && health != Passing {
		chk.recovery.allow(added)
	}
	chk.passBegan = time.Time{}
	if health == Passing {
		chk.passBegan = time.Now().Add(-took)
	}
	began := earliestPass(c.checks[chk.service])
	c.mu.Unlock()
	if c.cfg.OnPass != nil && !began.IsZero() {
		c.cfg.OnPass(chk.service, began)
	}
	switch {
	case changed, causeChanged, latenessChanged:
		c.notifyChange(chk, health, output)
	case first: // log the first result even if it equals the initial health
		c.log(chk, health, output)
	}
}

// earliestPass returns when the earliest of the checks' latest probes started, or zero unless all
// of those probes passed.
func earliestPass(all []*check) time.Time {
	earliest := time.Now()
	for _, chk := range all {
		if chk.spec.TTL == 0 && chk.passBegan.Before(earliest) {
			earliest = chk.passBegan
		}
	}
	return earliest
}

// watchTTL makes a check of kind ttl critical when Report was not called for the TTL.
func (c *Checker) watchTTL(chk *check) {
	remaining := func() time.Duration {
		c.mu.Lock()
		defer c.mu.Unlock()
		if chk.status.Checked.IsZero() {
			return chk.spec.TTL
		}
		return chk.spec.TTL - time.Since(chk.status.Checked)
	}
	t := time.NewTimer(remaining())
	defer t.Stop()
	for {
		select {
		case <-chk.ctx.Done():
			return
		case <-chk.reported:
			t.Reset(remaining())
			continue
		case <-t.C:
		}
		output := fmt.Sprintf("no report for %v", chk.spec.TTL)
		c.mu.Lock()
		// Report may have been called just now, while the timer fired.
		expired := chk.ctx.Err() == nil && (chk.status.Checked.IsZero() || time.Since(chk.status.Checked) >= chk.spec.TTL)
		changed := expired && chk.status.Health != Critical
		causeChanged := expired && chk.status.Cause != causeTTLExpired
		if expired {
			chk.status.Cause = causeTTLExpired // at once, because no further result will confirm it
			chk.causes = causeStreak{}
			chk.status.Output = output
		}
		if changed {
			chk.status.Health = Critical
			chk.status.Since = time.Now()
		}
		c.mu.Unlock()
		if changed || causeChanged {
			c.notifyChange(chk, Critical, output)
		}
	}
}

func (c *Checker) notifyChange(chk *check, health, output string) {
	c.log(chk, health, output)
	c.cfg.OnChange(chk.service)
}

func (c *Checker) log(chk *check, health, output string) {
	if c.cfg.Muted != nil && c.cfg.Muted(chk.service) {
		return
	}
	c.cfg.Logger.Info("health check result", "service", chk.service, "check", chk.spec.Kind(), "state", health, "cause", output)
}

// observe applies a result, with Rise and Fall, and reports whether the health changed.
// The caller holds the Checker's mu.
func (chk *check) observe(health, output string) bool {
	first := chk.status.Checked.IsZero()
	switch {
	case first:
		return chk.setHealth(health, output)
	case health == chk.status.Health:
		chk.streak = 0
		chk.status.Checked = time.Now()
		chk.status.Output = output
		return false
	}
	better := severity(health) < severity(chk.status.Health)
	if better != (chk.streak > 0) {
		chk.streak = 0
	}
	need := chk.spec.Fall
	if better {
		chk.streak++
		need = cmp.Or(chk.spec.Rise, DefaultRise)
	} else {
		chk.streak--
	}
	n := max(chk.streak, -chk.streak)
	if n >= need {
		return chk.setHealth(health, output)
	}
	chk.status.Checked = time.Now()
	chk.status.Output = fmt.Sprintf("%s (%d of %d)", output, n, need)
	return false
}

// setHealth sets the health and reports whether it changed. The caller holds the Checker's
// mu.
func (chk *check) setHealth(health, output string) bool {
	now := time.Now()
	chk.streak = 0
	chk.status.Checked = now
	chk.status.Output = output
	if chk.status.Health == health {
		return false
	}
	chk.status.Health = health
	chk.status.Since = now
	return true
}

// Worst returns the status with the worst health. all must not be empty.
func Worst(all []Status) Status {
	return slices.MaxFunc(all, func(a, b Status) int { return cmp.Compare(severity(a.Health), severity(b.Health)) })
}

// severity orders the health values; a higher result is worse.
func severity(health string) int {
	switch health {
	case Passing:
		return 0
	case Warning:
		return 1
	}
	return 2
}

// pause waits for d, or less after Recheck unless that would shorten a warm-up. It returns false if
// the check is cancelled first.
func (c *Checker) pause(chk *check, d time.Duration) bool {
	earliest := time.Now().Add(min(d, recheckPause))
	t := time.NewTimer(d)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			return true
		case <-chk.recheck:
			if !c.isWarmingUp(chk) {
				t.Reset(time.Until(earliest))
			}
		case <-chk.ctx.Done():
			return false
		}
	}
}
