package core

import (
	"bytes"
	"time"
)

// A member's metadata (its tags and services) does not fit into a Record. The owner, the member
// that the metadata describes, gives each version a number, and its Record carries the newest
// number. The owner broadcasts each change. A member that learns of a number without receiving the
// metadata requests it from the member that reported the number, and then alternately from the
// owner and from random members. This package interprets neither metadata nor patches (deltas
// between two versions). A row stores the encoded metadata as body, and its version as bodyVersion.

// maxMetaVersion bounds metadata version numbers, which an unauthenticated sender may forge.
const maxMetaVersion = 1 << 40

const (
	// fetchBurst is the most metadata requests in one tick, so that a new member in a cluster of
	// thousands is not flooded with answers.
	fetchBurst = 64
)

// metadataSync keeps the tags and services of the members up to date.
type metadataSync struct {
	*env
	table       *table
	view        *view
	watches     *watchSet
	broadcaster *broadcaster

	requestsThisTick int
}

// fetchState is the retry state of the requests for one member's metadata.
type fetchState struct {
	due       time.Duration // when to ask next, 0 if nothing is missing
	wait      time.Duration // the current interval between requests
	lastAsked ID            // the member that was asked last, 0 before the first request
}

// noteVersion records that r has metadata with this version number, and schedules a fetch if
// needed.
func (md *metadataSync) noteVersion(r *memberRow, version uint64) {
	if version > maxMetaVersion {
		return
	}
	if version > r.Record.MetaVersion {
		md.table.edit(r, func() { r.Record.MetaVersion = version })
		md.broadcaster.rebroadcast(r)
	}
	md.scheduleFetch(r)
}

// scheduleFetch schedules a request for r's metadata if the local copy is outdated and r is not
// gone. It must be called whenever either condition may have become true.
func (md *metadataSync) scheduleFetch(r *memberRow) {
	if r.Record.MetaVersion > r.bodyVersion && r.fetch.due == 0 && !r.State.gone() {
		r.fetch = fetchState{due: md.now + md.rng.jitter(fetchMetadataAfter), wait: fetchMetadataAfter}
		md.table.schedule(r)
	}
}

// beginTick allows fetchBurst more requests.
func (md *metadataSync) beginTick() { md.requestsThisTick = 0 }

// fetchIfDue requests r's metadata if a request is due.
func (md *metadataSync) fetchIfDue(r *memberRow) {
	f := &r.fetch
	switch {
	case f.due == 0 || md.now < f.due:
	case r.State.gone():
		*f = fetchState{}
	case md.requestsThisTick == fetchBurst: // the next tick continues
	default:
		f.wait = min(2*f.wait, maxSyncInterval)
		f.due = md.now + md.rng.jitter(f.wait)
		md.request(md.nextSource(r), r)
	}
}

// nextSource returns the member to ask for r's metadata: alternately r itself and a random member.
// r certainly has the metadata, but may be unreachable from here.
func (md *metadataSync) nextSource(r *memberRow) ID {
	if r.fetch.lastAsked != r.ID {
		return r.ID
	}
	ids := md.watches.appendRandom([]ID{r.ID}, 2)
	return ids[len(ids)-1]
}

// fetchFromSender handles a report by sender that r has metadata with this number. If that version
// is missing and has not been requested yet, it is requested from sender at once.
func (md *metadataSync) fetchFromSender(sender ID, r *memberRow, version uint64) {
	if version > r.bodyVersion && r.fetch.due > 0 && r.fetch.lastAsked == 0 && !r.State.gone() && md.requestsThisTick < fetchBurst {
		md.request(sender, r)
	}
}

// request asks member for r's metadata. Retries ask for an answer over TCP, because the network
// path may lose large datagrams.
func (md *metadataSync) request(member ID, r *memberRow) {
	md.requestsThisTick++
	md.broadcaster.send([]ID{member}, MetadataRequest{From: md.self.ID, Owner: r.ID, MinVersion: r.bodyVersion + 1, OverTCP: r.fetch.lastAsked != 0})
	r.fetch.lastAsked = member
}

// handleMetadata stores received metadata if it is newer than the local copy. Metadata that is
// forged in the local member's name is overridden by publishing the real metadata with a higher
// version number.
func (md *metadataSync) handleMetadata(in Metadata) {
	r := md.table.rows[in.Peer]
	switch {
	case r == nil || in.Version > maxMetaVersion:
		return
	case r == md.self:
		conflicting := in.Version == r.bodyVersion && !bytes.Equal(in.Body, r.body)
		if in.Version > r.bodyVersion || conflicting {
			md.log(LogWarn, "received tags and services for this member that it did not publish; refuting them")
			md.publish(in.Version + 1)
		}
		return
	case in.Version <= r.bodyVersion:
		return
	}
	changed := r.bodyVersion > 0 || len(in.Body) > 0
	md.noteVersion(r, in.Version)
	r.bodyVersion = in.Version
	r.body = in.Body
	r.data = in.Data
	r.patch = in.Patch
	r.fetch = fetchState{}
	md.scheduleFetch(r)
	if changed {
		md.view.reportUpdate(r)
	}
}

// setLocal replaces the local member's metadata and broadcasts it.
func (md *metadataSync) setLocal(in SetMetadata) {
	md.self.body = in.Body
	md.self.data = in.Data
	md.self.patch = in.Patch
	md.publish(md.self.bodyVersion + 1)
	md.view.reportUpdate(md.self)
}

// publish gives the local member's metadata the given version number, and broadcasts it.
func (md *metadataSync) publish(version uint64) {
	s := md.self
	md.table.edit(s, func() { s.Record.MetaVersion = min(version, maxMetaVersion) })
	s.bodyVersion = s.Record.MetaVersion
	md.broadcaster.broadcast(MetadataOf{Peer: s.ID})
}

// broadcastInitial sends the local member's metadata to all members right after it has joined.
// Otherwise each of them would request it.
func (md *metadataSync) broadcastInitial() {
	md.self.patch = nil // no member has the version that a patch would apply to
	md.broadcaster.broadcast(MetadataOf{Peer: md.self.ID})
}
