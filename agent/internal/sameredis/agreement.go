package sameredis

import (
	"sync/atomic"

	"github.com/peerhq/peer/agent/internal/sidefile"
)

// An agreement records whether this host is known to use the same Redis as the other members. Until then it grants
// no new lock, because no later verdict would stop a leader that it has elected in the wrong database.
//
// The data dir remembers the result, so that a known host works while the others are down.
type agreement struct {
	keyspace  string
	file      *sidefile.File[*storedAgreement]
	isReached atomic.Bool // never reset, because the jury's verdict refuses locks from then on
}

type storedAgreement struct {
	Keyspace string `json:"keyspace"`
	Agreed   bool   `json:"agreed"`
}

// Config describes an agent that is starting.
type Config struct {
	File      sidefile.Config // without Name and Schema
	Keyspace  string          // empty without Redis
	HasSeeds  bool
	Restarted bool // an earlier agent has used the data dir
}

// openAgreement reads the stored result. It always leaves a file, because a used data dir without one
// predates this format, and counts as agreed.
//
// Only the first host of a new cluster needs no comparison: it has neither seeds nor a used data dir.
func openAgreement(cfg Config) *agreement {
	cfg.File.Name = "redis-agreement.json"
	cfg.File.Schema = "peer.redis-agreement/v1"
	file, stored := sidefile.Open[*storedAgreement](cfg.File)
	isKnown := cfg.Restarted
	if stored != nil {
		isKnown = stored.Agreed && stored.Keyspace == cfg.Keyspace
	}
	a := &agreement{keyspace: cfg.Keyspace, file: file}
	isFirstHost := !cfg.HasSeeds && !cfg.Restarted && stored == nil
	a.record(isKnown || isFirstHost)
	return a
}

// record stores the result of a comparison. It is not safe for concurrent use.
func (a *agreement) record(agreed bool) {
	if agreed {
		a.isReached.Store(true)
	}
	a.file.Store(&storedAgreement{Keyspace: a.keyspace, Agreed: agreed})
}
