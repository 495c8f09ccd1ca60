package core

import (
	"slices"
	"time"
)

const (
	// maxVotes bounds the votes on one member.
	maxVotes = 16
)

// voting decides whether members are suspect or failed. Each member is monitored by its partners,
// its neighbours on the ring. They send one another their Evidence as votes, and each partner
// reaches a verdict (suspect or failed) from the votes that it has. A vote either accuses the
// member of being down, or says that the voter hears its heartbeats. In each function, r is the row
// of the membership table for the member being voted on.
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

	seq uint64 // sequence number of the last vote sent
}

// vote is a stored vote of another partner on a member.
type vote struct {
	from        ID
	evidence    Evidence
	incarnation uint64        // the incarnation that the vote applies to
	seq         uint64        // the sender's sequence number
	at          time.Duration // when the vote arrived
}

// valid reports whether v is unexpired and applies to the given incarnation. A vote may arrive
// before the record that raised the incarnation; it becomes valid once that record is here.
func (v *vote) valid(incarnation uint64, now time.Duration) bool {
	return v.incarnation == incarnation && now-v.at < voteTTL
}

// tally counts the votes on a member.
type tally struct {
	voters       int // partners, plus other members that voted
	accusing     int // votes of Silent, NoRoute or Refuses
	dialsRefused int // votes of Refuses: the member's address refused a connection
	hearing      int // votes of Hears: the member's heartbeats arrive
	noRoute      int // votes of NoRoute: its heartbeats arrive, but dials to it fail
}

func (t *tally) add(e Evidence) {
	switch {
	case e == Hears:
		t.hearing++
	case e.accuses():
		t.accusing++
		if e == Refuses {
			t.dialsRefused++
		}
		if e == NoRoute {
			t.noRoute++
		}
	}
}

// voteIndex returns the index in r.votes of the vote from id, -1 if there is none.
func (r *memberRow) voteIndex(id ID) int {
	return slices.IndexFunc(r.votes, func(v vote) bool { return v.from == id })
}

// renewAccusation repeats the local accusation of r before it expires. If r is silent and already
// suspect, the vote goes only to r, because r stays suspect for as long as it receives accusations.
// Its other partners do not need the vote: they are asked again before r is declared failed.
func (vt *voting) renewAccusation(r *memberRow) {
	if r.presumedHeard() || r.watch.evidence != Silent {
		vt.castVote(r, true)
		return
	}
	vt.seq++
	r.watch.lastVoteAt = vt.now
	vt.broadcaster.send([]ID{r.ID}, Vote{About: r.ID, From: vt.self.ID, Incarnation: r.Incarnation, Seq: vt.seq, Evidence: r.watch.evidence, WantsReply: true})
}

// countVotes counts the votes on r. A partner whose own address refuses connections is left out: it
// cannot vote, and waiting for it would only delay the verdict.
func (vt *voting) countVotes(r *memberRow) (t tally) {
	var scratch [2 * watchWidth]*memberRow
	partners := vt.watches.voters(scratch[:0], r)
	for _, p := range partners {
		t.voters++
		if p == vt.self {
			t.add(vt.watches.ownVote(r))
			continue
		}
		if i := r.voteIndex(p.ID); i >= 0 && r.votes[i].valid(r.Incarnation, vt.now) {
			t.add(r.votes[i].evidence)
		}
	}
	for _, v := range r.votes { // add the votes of former partners of r
		if v.valid(r.Incarnation, vt.now) && !slices.ContainsFunc(partners, func(p *memberRow) bool { return p.ID == v.from }) {
			if p := vt.table.rows[v.from]; p != nil && p.State == Alive {
				t.voters++
				t.add(v.evidence)
			}
		}
	}
	return t
}

// castVote sends the local vote on the partner r to r and to its other partners. With requestVotes
// they answer with their own votes.
func (vt *voting) castVote(r *memberRow, requestVotes bool) {
	if vt.self.State == Left {
		return
	}
	r.watch.lastVoteAt = vt.now
	vt.sendVote(r, r.watch.evidence, requestVotes)
}

// answerVoteRequest sends the local vote on r to asker. If the local member hears r, it also tells
// r's other partners from time to time, so that they do not reach a verdict from mistaken
// accusations alone. It skips that after a stall of this process, because the extra messages would
// keep an overloaded machine busy.
func (vt *voting) answerVoteRequest(r *memberRow, asker ID) {
	evidence := vt.watches.ownVote(r)
	if evidence == Hears && !vt.confidence.recentlyStalled() && vt.now-r.hearsVoteSentAt >= crashObjectionWait/2 {
		r.hearsVoteSentAt = vt.now
		vt.sendVote(r, evidence, false)
		if slices.ContainsFunc(vt.watches.voteRecipients(nil, r), func(p *memberRow) bool { return p.ID == asker }) {
			return
		}
	}
	if evidence != NoEvidence && !vt.confidence.cutOff {
		vt.seq++
		vt.broadcaster.send([]ID{asker}, Vote{About: r.ID, From: vt.self.ID, Incarnation: r.Incarnation, Seq: vt.seq, Evidence: evidence})
	}
}

// sendVote sends a vote on r to r and to its other partners. With requestVotes they answer with
// their own votes.
func (vt *voting) sendVote(r *memberRow, evidence Evidence, requestVotes bool) {
	vt.seq++
	to := make([]ID, 0, 2*watchWidth+1)
	for _, p := range vt.watches.voteRecipients(nil, r) {
		if p != vt.self {
			to = append(to, p.ID)
		}
	}
	to = append(to, r.ID)
	vt.broadcaster.send(to, Vote{About: r.ID, From: vt.self.ID, Incarnation: r.Incarnation, Seq: vt.seq, Evidence: evidence, WantsReply: requestVotes})
}

// handleVote handles the vote of another member.
func (vt *voting) handleVote(v Vote) {
	if v.From == vt.self.ID || v.Evidence > Refuses {
		return
	}
	if v.About == vt.self.ID {
		vt.selfState.handleVote(v)
		return
	}
	r := vt.table.rows[v.About]
	if r == nil {
		if from := vt.table.remote(v.From); from != nil && vt.now >= vt.antiEntropy.nextSyncAt {
			vt.antiEntropy.startSync(from) // the sender knows a member that is missing here
		}
		return
	}
	// The sender or the local member has an outdated record of r. Send the local record: it updates
	// the sender, or makes the sender answer with its newer record.
	asksAboutGone := v.WantsReply && r.State.gone()
	if v.Incarnation != r.Incarnation || asksAboutGone {
		vt.broadcaster.sendCorrection(v.From, r)
	}
	alreadyGone := v.Incarnation == r.Incarnation && r.State.gone()
	if v.Incarnation < r.Incarnation || alreadyGone {
		return
	}
	if v.Evidence != NoEvidence {
		vt.storeVote(r, v)
	}
	if v.Evidence == Refuses && r.watch != nil && !r.watch.evidence.accuses() && !r.watch.dialing && vt.now-r.watch.lastDialAt > redialAfter/4 {
		vt.watches.dial(r) // check the reported refusal at first hand
	}
	if v.WantsReply {
		vt.answerVoteRequest(r, v.From)
	}
	vt.judge(r)
}

// storeVote keeps the newest vote of each member on r, and at most maxVotes of them.
func (vt *voting) storeVote(r *memberRow, v Vote) {
	i := r.voteIndex(v.From)
	switch {
	case i < 0 && len(r.votes) < maxVotes:
		r.votes = append(r.votes, vote{v.From, v.Evidence, v.Incarnation, v.Seq, vt.now})
	case i < 0:
		oldest := 0
		for j, o := range r.votes {
			if o.at < r.votes[oldest].at {
				oldest = j
			}
		}
		r.votes[oldest] = vote{v.From, v.Evidence, v.Incarnation, v.Seq, vt.now}
	case v.Seq > r.votes[i].seq:
		r.votes[i] = vote{v.From, v.Evidence, v.Incarnation, v.Seq, vt.now}
	}
	vt.table.schedule(r)
}

// requestPartnerVotes asks the partners of r whether they hear it.
func (vt *voting) requestPartnerVotes(r *memberRow) { vt.sendVote(r, vt.watches.ownVote(r), true) }
