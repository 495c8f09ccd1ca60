package core

import (
	"slices"
	"time"
)

const (
	// maxVotes bounds the votes on one member.
	maxVotes = 16
)

// voting exchanges evidence with the other partners of a member, and reaches verdicts.
type voting struct {
	*env
	table       *table
	confidence  *confidence
	watches     *watchSet
	view        *view
	broadcaster *broadcaster
	antiEntropy *antiEntropy
	meta        *metadataSync
	selfState   *selfState

	seq uint64 // of this peer's votes
}

// vote is what another partner said of a member.
type vote struct {
	from     ID
	evidence Evidence
	epoch    uint64 // of the accused member
	seq      uint64
	at       time.Duration
}

// valid reports whether v counts at now for a member in this epoch. A vote may arrive
// before the record that raised the epoch; then it counts once that record is here.
func (v *vote) valid(epoch uint64, now time.Duration) bool {
	return v.epoch == epoch && now-v.at < voteTTL
}

// tally counts the votes on a member.
type tally struct {
	voters   int // partners, and others that voted
	accusing int
	refused  int // of accuse, those that say Refuses
	hearing  int
	noRoute  int // of accuse, those that say NoRoute
}

func (t *tally) add(e Evidence) {
	switch {
	case e == Hears:
		t.hearing++
	case e.accuses():
		t.accusing++
		if e == Refuses {
			t.refused++
		}
		if e == NoRoute {
			t.noRoute++
		}
	}
}

// voteIndex returns the index of the vote of id, -1 if there is none.
func (r *row) voteIndex(id ID) int {
	return slices.IndexFunc(r.votes, func(v vote) bool { return v.from == id })
}

// renewAccusation repeats an accusation. Once a silent member is suspect, only that member needs it:
// it waits for the end of the accusations. The other partners are asked again before the
// next verdict.
func (vt *voting) renewAccusation(r *row) {
	if r.State == Alive || r.watch.evidence != Silent {
		vt.castVote(r, true)
		return
	}
	vt.seq++
	r.watch.lastVoteAt = vt.now
	vt.broadcaster.send([]ID{r.ID}, Vote{About: r.ID, From: vt.self.ID, Epoch: r.Epoch, Seq: vt.seq, Says: r.watch.evidence, Ask: true})
}

// countVotes counts the votes on r. A partner whose own address refuses this peer is left out:
// it cannot vote, and waiting for it would only delay the decision.
func (vt *voting) countVotes(r *row) (t tally) {
	var scratch [2 * watchWidth]*row
	partners := vt.watches.voters(scratch[:0], r)
	for _, p := range partners {
		t.voters++
		if p == vt.self {
			t.add(vt.watches.ownVote(r))
			continue
		}
		if i := r.voteIndex(p.ID); i >= 0 && r.votes[i].valid(r.Epoch, vt.now) {
			t.add(r.votes[i].evidence)
		}
	}
	for _, v := range r.votes { // votes of members that are no partners of r any more
		if v.valid(r.Epoch, vt.now) && !slices.ContainsFunc(partners, func(p *row) bool { return p.ID == v.from }) {
			if p := vt.table.rows[v.from]; p != nil && p.State == Alive {
				t.voters++
				t.add(v.evidence)
			}
		}
	}
	return t
}

// castVote sends this peer's vote on its partner r to the other partners of r, and to r.
func (vt *voting) castVote(r *row, ask bool) {
	if vt.self.State == Left {
		return
	}
	r.watch.lastVoteAt = vt.now
	vt.sendVote(r, r.watch.evidence, ask)
}

// answer sends this peer's vote on r to asker. If this peer hears r, it also tells the
// other partners from time to time, so that mistaken votes do not decide. A peer that was
// held up does not: such answers would keep a busy machine busy.
func (vt *voting) answer(r *row, asker ID) {
	says := vt.watches.ownVote(r)
	if says == Hears && !vt.confidence.recentlyStalled() && vt.now-r.defendedAt >= crashWait/2 {
		r.defendedAt = vt.now
		vt.sendVote(r, says, false)
		if slices.ContainsFunc(vt.watches.partnersOf(nil, r), func(p *row) bool { return p.ID == asker }) {
			return
		}
	}
	if says != Nothing && !vt.confidence.cutOff {
		vt.seq++
		vt.broadcaster.send([]ID{asker}, Vote{About: r.ID, From: vt.self.ID, Epoch: r.Epoch, Seq: vt.seq, Says: says})
	}
}

func (vt *voting) sendVote(r *row, says Evidence, ask bool) {
	vt.seq++
	to := make([]ID, 0, 2*watchWidth+1)
	for _, p := range vt.watches.partnersOf(nil, r) {
		if p != vt.self {
			to = append(to, p.ID)
		}
	}
	to = append(to, r.ID)
	vt.broadcaster.send(to, Vote{About: r.ID, From: vt.self.ID, Epoch: r.Epoch, Seq: vt.seq, Says: says, Ask: ask})
}

// handleVote handles the vote of another member.
func (vt *voting) handleVote(v Vote) {
	if v.From == vt.self.ID || v.Says > Refuses {
		return
	}
	if v.About == vt.self.ID {
		vt.selfState.handleVote(v)
		return
	}
	r := vt.table.rows[v.About]
	if r == nil {
		if from := vt.table.remote(v.From); from != nil && vt.now >= vt.antiEntropy.nextSyncAt {
			vt.antiEntropy.startSync(from) // it knows more than this peer, and waits for its answer
		}
		return
	}
	// One side has missed that r raised its epoch, or that r is gone. If it is the
	// sender, this tells it; if it is this peer, the sender answers.
	if v.Epoch != r.Epoch || v.Ask && r.State.gone() {
		vt.broadcaster.sendCorrection(v.From, r)
	}
	if v.Epoch < r.Epoch || v.Epoch == r.Epoch && r.State.gone() {
		return
	}
	if v.Says != Nothing {
		vt.storeVote(r, v)
	}
	if v.Says == Refuses && r.watch != nil && !r.watch.evidence.accuses() && !r.watch.dialing && vt.now-r.watch.lastDialAt > redialAfter/4 {
		vt.watches.dial(r) // one accusation is enough to check it
	}
	if v.Ask {
		vt.answer(r, v.From)
	}
	vt.judge(r)
}

// storeVote keeps the newest vote of each member on r, and at most maxVotes of them.
func (vt *voting) storeVote(r *row, v Vote) {
	i := r.voteIndex(v.From)
	switch {
	case i < 0 && len(r.votes) < maxVotes:
		r.votes = append(r.votes, vote{v.From, v.Says, v.Epoch, v.Seq, vt.now})
	case i < 0:
		oldest := 0
		for j, o := range r.votes {
			if o.at < r.votes[oldest].at {
				oldest = j
			}
		}
		r.votes[oldest] = vote{v.From, v.Says, v.Epoch, v.Seq, vt.now}
	case v.Seq > r.votes[i].seq:
		r.votes[i] = vote{v.From, v.Says, v.Epoch, v.Seq, vt.now}
	}
	vt.table.schedule(r)
}

// askPartners asks the partners of r whether they hear it.
func (vt *voting) askPartners(r *row) { vt.sendVote(r, vt.watches.ownVote(r), true) }
