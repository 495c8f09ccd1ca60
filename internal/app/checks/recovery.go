package checks

const (
	// stablePasses is how many consecutive passes show that a service is not in a crash loop: about
	// a minute at the default interval. The time in rotation would not show that, because one pass
	// in every Fall probes keeps a service there.
	stablePasses = 6

	// maxRegisteredReturns is how many quick returns a service gets by registering before it has to
	// be stable again. Many applications register at every start, also in a crash loop. Two returns
	// cover a bad deploy and its rollback.
	maxRegisteredReturns = 2
)

// recovery decides whether an unhealthy service may return quickly, which means that its first
// better result is confirmed without waiting for an interval. A stable period, an undrain, a
// registration or a reopened port allows one quick return. A service in a crash loop uses that up and
// earns no other.
type recovery struct {
	quick             bool // the next return may be quick
	registered        bool // the service has registered since its last return
	passes            int  // consecutive passing results
	registeredReturns int  // returns that followed a registration, since the last stable period
	reopened          bool // its port has opened again since its last return
	reopenedReturn    bool // a return has followed such an opening, since the last stable period
}

// observe records the result of a probe, and whether that result improved the health.
func (r *recovery) observe(result string, improved bool) {
	if improved {
		if r.registered {
			r.registeredReturns++
		}
		r.reopenedReturn = r.reopenedReturn || r.reopened
		r.reopened = false
		r.quick = false
		r.registered = false
	}
	if result != Passing {
		r.passes = 0
		return
	}
	r.passes++
	if r.passes >= stablePasses {
		r.quick = true
		r.registeredReturns = 0
		r.reopenedReturn = false
	}
}

// allow allows a quick return for the given reason, and reports whether it did.
func (r *recovery) allow(reason Reason) bool {
	switch reason {
	case Registered:
		if r.registeredReturns >= maxRegisteredReturns {
			return false
		}
		r.registered = true
	case Reopened:
		if r.reopenedReturn {
			return false
		}
		r.reopened = true
	}
	r.quick = true
	return true
}

// Reason says why a service may be healthy again.
type Reason int

// The reasons for [Checker.Recheck].
const (
	Undrained Reason = iota
	Registered
	Reopened // its port was closed, and is open again
	added    // the check is new, and the service may still be starting
)
