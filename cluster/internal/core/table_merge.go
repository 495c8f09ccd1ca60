package core

// merger takes in the records that other members send.
type merger struct {
	*env
	table       *table
	confidence  *confidence
	watches     *watchSet
	broadcaster *broadcaster
	antiEntropy *antiEntropy
	meta        *metadataSync
	selfState   *selfState
	voting      *voting
}

// handleNews handles announced records. It ignores this peer's own news, which it may send
// to an earlier instance at its own address: an answer would cause the next one.
func (mg *merger) handleNews(in News) {
	if in.From == mg.self.ID {
		return
	}
	for i := range in.Recs {
		rec := &in.Recs[i]
		if r := mg.merge(rec, !mg.needsConfirmation(rec, in.From), in.From); r != nil {
			mg.voting.requestConfirmation(r, rec, true)
		}
		// The owner sends its record to everybody, and that is faster than a relay of its number.
		if r := mg.table.remote(rec.ID); r != nil && in.From != 0 && in.From != r.ID {
			mg.meta.fetchFromSender(in.From, r, rec.Number)
		}
	}
}

// needsConfirmation reports whether an announced verdict may come from the far side of a broken
// network, where a few hosts take all others for dead.
func (mg *merger) needsConfirmation(rec *Rec, from ID) bool {
	r := mg.table.rows[rec.ID]
	switch {
	case r == nil || r.State != Alive || r.ID == from || mg.watches.ownVote(r).accuses():
		return false
	case rec.overdue():
		return from == 0 && mg.confidence.silentPartners <= watchWidth // if most had died, this peer would miss many too
	}
	// A silent member would have been suspect first. A sender that has just returned may have
	// taken a firewall that rejects for a crash.
	o := mg.table.rows[from]
	returned := o != nil && o.rejoining(mg.now)
	return rec.State == Failed && (rec.Cause == Unreachable || returned && mg.watches.hears(r))
}

// handleTable handles the table of another peer.
func (mg *merger) handleTable(in Table) {
	if in.From == mg.self.ID {
		if len(in.Recs) > 0 && in.Recs[0].Name != mg.self.Name {
			mg.selfState.markDuplicateID()
		}
		return
	}
	mg.firstTable = !mg.antiEntropy.joined
	mg.antiEntropy.recordSync(in.From)
	if mg.firstTable && len(in.Recs) > maxDirectClusterSize {
		mg.table.grow(len(in.Recs))
		mg.log(LogInfo, "many members joined", "count", len(in.Recs))
	}
	// The table of the other side of a partition accuses half of the members. They are told,
	// and refute it; votes on all of them would cost more than the rest of the healing.
	sender := mg.table.rows[in.From]
	farSide := sender != nil && sender.State != Alive
	accused := 0
	for i := range in.Recs {
		rec := &in.Recs[i]
		if rec.State == Alive && rec.Cause != NoCause {
			if mg.table.rows[rec.ID] == nil {
				rec.State = Suspect
			} else {
				rec.Cause = NoCause
			}
		}
		r := mg.merge(rec, rec.ID == in.From, in.From)
		if r == nil {
			continue
		}
		if accused++; accused > watchWidth && farSide {
			mg.broadcaster.send([]ID{r.ID}, News{From: mg.self.ID, Recs: []Rec{*rec}})
		} else {
			mg.voting.requestConfirmation(r, rec, accused <= watchWidth)
		}
	}
	if mg.firstTable {
		mg.broadcaster.broadcast(mg.broadcaster.newsOf(mg.self))
		mg.meta.broadcastInitial()
	}
}

// merge handles one record. fresh means that it was just decided, or comes from its owner. If
// it is a verdict that must be confirmed first, merge returns the row of its subject.
func (mg *merger) merge(rec *Rec, fresh bool, from ID) (unconfirmed *row) {
	if rec.ID == mg.self.ID {
		mg.selfState.refute(rec, from)
		return nil
	}
	r := mg.table.rows[rec.ID]
	switch {
	case r == nil:
		mg.addUnknown(rec, fresh)
		return nil
	case rec.Number > r.Rec.Number:
		mg.meta.noteNumber(r, rec.Number)
	}
	// Two peers have drawn this ID: tell the one that is reached by it. That message has no
	// sender, so that it causes no further one.
	if rec.Name != r.Name && from != 0 {
		mg.broadcaster.send([]ID{r.ID}, News{Recs: []Rec{*rec, mg.table.export(r)}})
	}
	if from == rec.ID && rec.State == Alive && (rec.Epoch > r.Epoch || rec.Epoch == r.Epoch && r.directNewsAt < r.lastNewsAt) {
		r.directNewsAt = mg.now
	}
	final := rec.State >= Left && (rec.State != Forgotten || r.State != Alive) // the far side of a partition forgets live members
	switch {
	case !rec.supersedes(&r.Rec):
		if fresh && from != 0 && from != rec.ID && r.Epoch > rec.Epoch {
			mg.broadcaster.sendCorrection(from, r)
		}
	case r.State.gone() && !rec.State.gone() && len(mg.table.ring) >= maxLive: // no room, as in admit
	case fresh || rec.selfReported() || final || r.State >= rec.State:
		mg.voting.adopt(r, rec)
		if fresh || rec.State == Alive {
			mg.broadcaster.rebroadcast(r)
		}
		if len(r.votes) > 0 { // they arrived before rec
			mg.voting.judge(r)
		}
	default:
		return r
	}
	return nil
}

// addUnknown adds a row for a record of an unknown instance, in the state that the record
// gives.
func (mg *merger) addUnknown(rec *Rec, fresh bool) {
	if rec.State.gone() {
		// This peer may have dropped it already, a little earlier than others.
		if keep := mg.table.retention(rec.State); rec.Age >= keep-keep/16 || mg.table.numGone >= maxGone {
			return
		}
	} else if len(mg.table.ring) >= maxLive {
		return
	}
	r := mg.table.insert(*rec)
	mg.meta.noteNumber(r, rec.Number)
	r.lastSeen = mg.now
	if fresh {
		r.lastNewsAt = mg.now
	}
	if rec.State == Alive {
		mg.broadcaster.rebroadcast(r)
	}
}
