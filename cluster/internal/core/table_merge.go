package core

// merger merges the membership records that other members send into the local table. A verdict (a
// record that declares a member suspect or failed) that may be outdated is not applied at once:
// voting first gives that member a chance to refute it.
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

// handleGossip merges gossiped records. It ignores the local member's own messages, because
// answering them would loop. Such a message arrives when the local member sends to an earlier
// instance (run of a member) that had its address.
func (mg *merger) handleGossip(in Gossip) {
	if in.From == mg.self.ID {
		return
	}
	for i := range in.Records {
		rec := &in.Records[i]
		if r := mg.merge(rec, !mg.needsConfirmation(rec, in.From), in.From); r != nil {
			mg.voting.requestConfirmation(r, rec, true)
		}
		// A member sends its metadata (tags and services) directly to all others, which is faster
		// than the gossip that carries the version number. If the number arrives first, the
		// metadata was probably lost, so request it at once.
		if r := mg.table.remote(rec.ID); r != nil && in.From != 0 && in.From != r.ID {
			mg.meta.fetchFromSender(in.From, r, rec.MetaVersion)
		}
	}
}

// needsConfirmation reports whether a gossiped verdict may come from the far side of a partition,
// where a few hosts consider all others dead.
func (mg *merger) needsConfirmation(rec *Record, from ID) bool {
	r := mg.table.rows[rec.ID]
	switch {
	case r == nil || r.State != Alive || r.ID == from || mg.watches.ownVote(r).accuses():
		return false
	case rec.overdue():
		// from == 0 means that the sender doubts its own verdict. Confirm it, unless many local
		// partners (ring neighbours) are silent too, which suggests that most members did die.
		return from == 0 && mg.confidence.silentPartners <= watchWidth
	}
	// Two verdicts of Failed need confirmation. Unreachable is doubtful because r is alive here,
	// and a silent member becomes suspect first. A crash is doubtful if r's heartbeats still arrive
	// and the sender has just rejoined: it may have mistaken a rejecting firewall for a crash.
	sender := mg.table.rows[from]
	doubtfulCrash := sender != nil && sender.rejoining(mg.now) && mg.watches.hears(r)
	doubtful := rec.Cause == Unreachable || doubtfulCrash
	return rec.State == Failed && doubtful
}

// handleTable merges the full table of another member, received in an anti-entropy exchange.
func (mg *merger) handleTable(in Table) {
	if in.From == mg.self.ID {
		if len(in.Records) > 0 && in.Records[0].Name != mg.self.Name {
			mg.selfState.markDuplicateID()
		}
		return
	}
	mg.firstTable = !mg.antiEntropy.joined
	mg.antiEntropy.recordSync(in.From)
	if mg.firstTable && len(in.Records) > maxDirectClusterSize {
		mg.table.grow(len(in.Records))
		mg.log(LogInfo, "many members joined", "count", len(in.Records))
	}
	// A table from the other side of a partition accuses half of the members. Only the first few
	// are put to a vote, because votes on all would cost more than the rest of the recovery. The
	// others are just sent the accusation, so that they refute it.
	sender := mg.table.rows[in.From]
	acrossPartition := sender != nil && sender.State != Alive
	accused := 0
	for i := range in.Records {
		rec := &in.Records[i]
		// An alive record with a cause means that the sender could not confirm the member.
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
		accused++
		if accused > watchWidth && acrossPartition {
			mg.broadcaster.send([]ID{r.ID}, Gossip{From: mg.self.ID, Records: []Record{*rec}})
		} else {
			mg.voting.requestConfirmation(r, rec, accused <= watchWidth)
		}
	}
	if mg.firstTable {
		mg.broadcaster.broadcast(mg.broadcaster.gossipAbout(mg.self))
		mg.meta.broadcastInitial()
	}
}

// merge merges one record. trusted means that the record needs no confirmation: it is fresh gossip,
// or comes from the member that it describes. If it is a verdict that must be confirmed first,
// merge returns the table row of the accused member, and otherwise nil.
func (mg *merger) merge(rec *Record, trusted bool, from ID) (unconfirmed *memberRow) {
	if rec.ID == mg.self.ID {
		mg.selfState.refute(rec, from)
		return nil
	}
	r := mg.table.rows[rec.ID]
	switch {
	case r == nil:
		mg.addUnknown(rec, trusted)
		return nil
	case rec.MetaVersion > r.Record.MetaVersion:
		mg.meta.noteVersion(r, rec.MetaVersion)
	}
	// Two members have the same ID: notify the member that the table lists under that ID. The
	// message names no sender, so that it triggers no further message.
	if rec.Name != r.Name && from != 0 {
		mg.broadcaster.send([]ID{r.ID}, Gossip{Records: []Record{*rec, mg.table.export(r)}})
	}
	// Left, Forgotten and Replaced need no confirmation, with one exception: the far side of a
	// partition forgets members that are alive.
	forgetsLiveMember := rec.State == Forgotten && r.State == Alive
	final := rec.State >= Left && !forgetsLiveMember
	switch {
	case !rec.supersedes(&r.Record):
		if trusted && from != 0 && from != rec.ID && r.Incarnation > rec.Incarnation {
			mg.broadcaster.sendCorrection(from, r)
		}
	case r.State.gone() && !rec.State.gone() && len(mg.table.ring) >= maxLive: // the table is full
	case trusted || rec.selfReported() || final || r.State >= rec.State:
		mg.voting.adoptRecord(r, rec)
		if trusted || rec.State == Alive {
			mg.broadcaster.rebroadcast(r)
		}
		if len(r.votes) > 0 { // these votes arrived before rec
			mg.voting.judge(r)
		}
	default:
		return r
	}
	return nil
}

// addUnknown adds a row for an instance that is not in the table yet, unless the table is full.
func (mg *merger) addUnknown(rec *Record, trusted bool) {
	if rec.State.gone() {
		// Skip a record that is about to expire: the local member may have just dropped it, a
		// little earlier than others, and must not add it again.
		if retention := mg.table.retention(rec.State); rec.Age >= retention-retention/16 || mg.table.numGone >= maxGone {
			return
		}
	} else if len(mg.table.ring) >= maxLive {
		return
	}
	r := mg.table.insert(*rec)
	mg.meta.noteVersion(r, rec.MetaVersion)
	r.lastSeen = mg.now
	if trusted {
		r.announcedAt = mg.now
	}
	if rec.State == Alive {
		mg.broadcaster.rebroadcast(r)
	}
}
