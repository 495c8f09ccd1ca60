package lockclient

import (
	"errors"
	"time"

	"github.com/peerhq/peer/lockclient/internal/backend"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// A trustedTerm is a term of a single server that the client has found valid. While it lasts, a lock costs no
// INFO of its own: one pair of them follows each batch. internal/script/README.md has the proof.
type trustedTerm struct {
	server backend.Identity
	ref    script.TermRef
	age    time.Duration // when it was checked
	// evidence is what a hand-over reports while this term lasts.
	evidence string
}

// trust stores term, the result of a check that ended with err, or else forgets the trusted term.
func (w *termWatcher) trust(term script.Term, err error) {
	isValid := err == nil && term.Reviewed && !term.Settling
	// A planned switch backdates a term, and only acquireterm.lua checks the uptime.
	isEligible := w.c.servers == 1 && !w.c.store.HasSentinels() && w.c.cfg.QuietAfterStart == 0
	if !isValid || !isEligible {
		w.trusted.Store(nil)
		return
	}
	w.trusted.Store(&trustedTerm{
		server:   backend.Identity{ReplicationID: term.ID, Evicted: term.Evicted},
		ref:      term.Ref(w.c.cfg.Prefix),
		age:      term.Age,
		evidence: term.Evidence(),
	})
}

// trustedFor returns the trusted term if it is old enough for r, and otherwise nil.
func (w *termWatcher) trustedFor(r *request) *trustedTerm {
	term := w.trusted.Load()
	if term == nil || r.isAdvisory || term.age < r.TTL {
		return nil
	}
	return term
}

// hasEnded reports whether an acquisition under the trusted term has found the server changed, and must be
// repeated with all checks. answer and err are the decoded reply.
func (w *termWatcher) hasEnded(term *trustedTerm, reply backend.Result, answer script.Answer, err error) bool {
	isUnproven := answer.Held && reply.Server != term.server
	if !isUnproven && !errors.Is(err, script.ErrTermChanged) {
		return false
	}
	w.trusted.CompareAndSwap(term, nil)
	return true
}
