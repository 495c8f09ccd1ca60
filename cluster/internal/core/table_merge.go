package core

// merger takes in the records that other members send.
type merger struct {
	*env
	table      *table
	confidence *confidence
	watches    *watchSet
	spread     *spreader
	repair     *repairer
	meta       *metadata
	own        *selfState
	voting     *voting
}

// takeNews handles announced records. It ignores this peer's own news, which it may send
// to an earlier instance at its own address: an answer would cause the next one.
func (mg *merger) takeNews(in News) {
	if in.From == mg.self.ID {
		return
	}
	for i := range in.Recs {
		rec := &in.Recs[i]
		if r := mg.merge(rec, !mg.needsConfirmation(rec, in.From), in.From); r != nil {
			mg.voting.confirm(r, rec, true)
		}
		// The owner sends its record to everybody, and that is faster than a relay of its number.
		if r := mg.table.other(rec.ID); r != nil && in.From != 0 && in.From != r.ID {
			mg.meta.toldBy(in.From, r, rec.Number)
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
		return from == 0 && mg.confidence.silent <= watchWidth // if most had died, this peer would miss many too
	}
	// A silent member would have been suspect first. A sender that has just returned may have
	// taken a firewall that rejects for a crash.
	o := mg.table.rows[from]
	returned := o != nil && o.returning(mg.now)
	return rec.State == Failed && (rec.Cause == Unreachable || returned && mg.watches.hears(r))
}

// takeTable handles the table of another peer.
func (mg *merger) takeTable(in Table) {
	if in.From == mg.self.ID {
		if len(in.Recs) > 0 && in.Recs[0].Name != mg.self.Name {
			mg.own.foundTwin()
		}
		return
	}
	mg.firstTable = !mg.repair.joined
	mg.repair.met(in.From)
	if mg.firstTable && len(in.Recs) > directSends {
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
			mg.spread.send([]ID{r.ID}, News{From: mg.self.ID, Recs: []Rec{*rec}})
		} else {
			mg.voting.confirm(r, rec, accused <= watchWidth)
		}
	}
	if mg.firstTable {
		mg.spread.broadcast(mg.spread.newsOf(mg.self))
		mg.meta.introduce()
	}
}

// merge handles one record. fresh means that it was just decided, or comes from its owner. If
// it is a verdict that must be confirmed first, merge returns the row of its subject.
func (mg *merger) merge(rec *Rec, fresh bool, from ID) (unconfirmed *row) {
	if rec.ID == mg.self.ID {
		mg.own.refute(rec, from)
		return nil
	}
	r := mg.table.rows[rec.ID]
	switch {
	case r == nil:
		mg.admit(rec, fresh)
		return nil
	case rec.Number > r.Rec.Number:
		mg.meta.announced(r, rec.Number)
	}
	// Two peers have drawn this ID: tell the one that is reached by it. That message has no
	// sender, so that it causes no further one.
	if rec.Name != r.Name && from != 0 {
		mg.spread.send([]ID{r.ID}, News{Recs: []Rec{*rec, mg.table.export(r)}})
	}
	if from == rec.ID && rec.State == Alive && (rec.Epoch > r.Epoch || rec.Epoch == r.Epoch && r.direct < r.spoke) {
		r.direct = mg.now
	}
	final := rec.State >= Left && (rec.State != Forgotten || r.State != Alive) // the far side of a partition forgets live members
	switch {
	case !rec.worse(&r.Rec):
		if fresh && from != 0 && from != rec.ID && r.Epoch > rec.Epoch {
			mg.spread.correct(from, r)
		}
	case r.State.gone() && !rec.State.gone() && len(mg.table.ring) >= maxLive: // no room, as in admit
	case fresh || rec.ownWord() || final || r.State >= rec.State:
		mg.voting.adopt(r, rec)
		if fresh || rec.State == Alive {
			mg.spread.relay(r)
		}
		if len(r.votes) > 0 { // they arrived before rec
			mg.voting.judge(r)
		}
	default:
		return r
	}
	return nil
}

// admit adds a row for a record of an unknown instance, in the state that the record
// gives.
func (mg *merger) admit(rec *Rec, fresh bool) {
	if rec.State.gone() {
		// This peer may have dropped it already, a little earlier than others.
		if keep := mg.table.keep(rec.State); rec.Age >= keep-keep/16 || mg.table.gone >= maxGone {
			return
		}
	} else if len(mg.table.ring) >= maxLive {
		return
	}
	r := mg.table.insert(*rec)
	mg.meta.announced(r, rec.Number)
	r.beatAt = mg.now
	if fresh {
		r.spoke = mg.now
	}
	if rec.State == Alive {
		mg.spread.relay(r)
	}
}
