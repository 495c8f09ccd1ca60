package cluster

import (
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/join"
	"github.com/peerhq/peer/cluster/internal/watch"
)

const (
	// earlyNews is how many messages are kept that overtake the first table.
	earlyNews = 64
	// inputQueue bounds the inputs that wait for the owner. When it is full, senders
	// block, and so does memberlist.
	inputQueue = 4096
	// inputBatch is the most inputs that are handled before the View is published.
	inputBatch = 4096
	// stallWarning is how long this process must not have run for a warning.
	stallWarning = time.Second
	// keysEvery is how often the watch streams are compared with the keys in force.
	keysEvery = 5 * time.Second
)

// owner is the one goroutine that uses the core. Everything else sends it inputs through a
// bounded queue and reads what it publishes. It never calls memberlist, a callback, the log or
// the network directly: other goroutines send, dial and exchange tables.
type owner struct {
	*env
	publisher *publisher
	announcer *announcer
	joiner    *join.Joiner
	sessions  *sessions
	sender    *sender

	inputs chan input
	ended  chan struct{} // closed when run has ended

	stalls, stalledFor, lastStall atomic.Int64 // see stalled

	// Used only by its goroutine.
	core      *core.Core
	pace      pace
	heldUp    time.Duration // when this process last ran late, 0 if never
	early     []core.News   // came before the table of the seed, which tells whether it is from this cluster
	keysDue   time.Duration // when the keys of the watch streams are checked next
	asksTCP   bool          // the record of this peer says so
	linksRead []watch.Link
	links     []core.Link
}

// input is a task for the owner. Unset fields are skipped.
type input struct {
	in   core.Input
	many []core.Input
	do   func(*core.Core) // runs on the owner's goroutine; must not block
}

// own makes k the core of o and of the parts that read it.
func (o *owner) own(k *core.Core) {
	o.core = k
	o.publisher.core = k
	o.sender.core = k
}

// submit sends in to the owner, and waits while its queue is full. It reports false if
// the cluster is closed.
func (o *owner) submit(in input) bool {
	select {
	case o.inputs <- in:
		return true
	case <-o.closing:
		return false
	}
}

// step lets the owner step the core with in.
func (o *owner) step(in core.Input) { o.submit(input{in: in}) }

// ask runs f on the owner's goroutine and waits for it. It reports false if the cluster
// is closed; then f does not run.
func (o *owner) ask(f func(*core.Core)) bool {
	done := make(chan struct{})
	if !o.submit(input{do: func(k *core.Core) { f(k); close(done) }}) {
		return false
	}
	select {
	case <-done:
	case <-o.ended:
		select {
		case <-done:
		default:
			return false
		}
	}
	return true
}

// run handles inputs and ticks until the cluster is closed.
func (o *owner) run() {
	defer close(o.ended)
	o.pace = newPace(o.now())
	tick := time.NewTimer(core.TickEvery)
	defer tick.Stop()
	for {
		select {
		case <-o.closing:
			return
		case in := <-o.inputs:
			o.handle(in)
			for n := 1; n < inputBatch; n++ {
				select {
				case in := <-o.inputs:
					o.handle(in)
					continue
				default:
				}
				break
			}
			if wait := o.pace.sooner(o.now()); wait > 0 {
				tick.Reset(wait)
			}
		case <-tick.C:
			tick.Reset(o.tick(o.now()))
		case <-o.publisher.due:
			o.publisher.due = nil
		}
		o.publisher.publish()
		if o.core.Senior() != 0 {
			select {
			case o.sessions.junior <- struct{}{}:
			default:
			}
		}
	}
}

// noticeLate tells the core if this process did not run for a while, before it handles
// inputs that waited meanwhile. The silence of others in that time proves nothing.
func (o *owner) noticeLate() {
	now := o.now()
	if late := now - o.pace.due; late > core.TickEvery {
		o.pace.due = now
		o.heldUp = now
		o.carryOut(o.core.Step(now, core.Late{Gap: late}))
	}
}

// tick sends heartbeats if they are due, steps the core with a Tick, and returns the time
// until the next tick.
func (o *owner) tick(now time.Duration) time.Duration {
	o.noticeLate()
	if w := o.session.Load().watch; o.pace.beats(now, time.Now()) {
		w.Beat()
	} else {
		w.Repeat()
	}
	if now >= o.keysDue {
		o.keysDue = now + keysEvery
		o.session.Load().watch.CheckKeys()
	}
	links := o.readLinks()
	o.pace.checkLinks(now, links)
	o.route(now)
	o.carryOut(o.core.Step(now, core.Tick{Links: links}))
	o.announcer.endCalls(now)
	return o.pace.next(now)
}

// route follows where UDP is blocked. It exchanges tables with a partner at which that is new,
// since news has been lost.
func (o *owner) route(now time.Duration) {
	busy := o.heldUp > 0 && now-o.heldUp < busyFor
	fresh, ask := o.sender.route(now, o.linksRead, busy, o.publisher.ack.Load())
	if ask != o.asksTCP {
		o.asksTCP = ask
		_ = o.announcer.amend(func(r *record) { r.NoUDP = ask }) // if it does not fit, the partners still relay
	}
	if fresh.IsValid() {
		o.joiner.ContactLater(core.Contact{Addr: fresh})
	}
}

// handle carries out one input.
func (o *owner) handle(in input) {
	o.noticeLate()
	if in.do != nil {
		in.do(o.core)
	}
	if news, ok := in.in.(core.News); ok && o.core.Foreign(news) {
		if len(o.early) < earlyNews && !o.publisher.joined.Load() {
			o.early = append(o.early, news)
		}
		return
	}
	if in.in != nil {
		o.carryOut(o.core.Step(o.now(), in.in))
	}
	for _, one := range in.many {
		o.carryOut(o.core.Step(o.now(), one))
	}
	if len(in.many) > 0 {
		for _, news := range o.early {
			if !o.core.Foreign(news) {
				o.carryOut(o.core.Step(o.now(), news))
			}
		}
		o.early = nil
	}
}

// carryOut carries out an Output of the core.
func (o *owner) carryOut(out *core.Output) {
	if active(out) || o.core.Open() {
		o.pace.busy = o.now()
	}
	for _, b := range out.Heard {
		if p := o.publisher.pulses[b.Peer]; p != nil {
			p.touch(b.Age)
		}
	}
	for _, ch := range out.Changes {
		o.publisher.change(ch)
		if ch.To == core.Left && ch.From != core.Left {
			rec, _ := o.core.Lookup(ch.Peer)
			o.joiner.Left(rec.Addr)
		}
	}
	for _, m := range out.Forgotten {
		o.publisher.forgotten(m)
	}
	for _, s := range out.Sends {
		to := o.sender.address(s.To)
		for _, frame := range o.sender.encode(s.Msg) {
			o.sender.out.send(to, frame)
		}
	}
	for _, cl := range out.Closes {
		if cl.OnlyOut {
			o.session.Load().watch.HangOut(uint64(cl.Peer))
		} else {
			o.session.Load().watch.Hang(uint64(cl.Peer), watch.Goodbye)
		}
	}
	for _, d := range out.Dials {
		o.session.Load().watch.Dial(uint64(d.Peer), d.Addr, d.Probe)
	}
	for _, t := range out.Contacts {
		o.joiner.ContactLater(t)
	}
	for _, l := range out.Logs {
		switch l.Level {
		case core.LogWarn:
			o.logger.Warn(l.Text, l.Args...)
		case core.LogInfo:
			o.logger.Info(l.Text, l.Args...)
		}
	}
	if out.Stalled >= stallWarning {
		o.stalled(out.Stalled)
	}
}

// stalled reports that this process did not run for a while, in the log, in Stats and as
// an event.
func (o *owner) stalled(took time.Duration) {
	o.stalls.Add(1)
	o.stalledFor.Add(int64(took))
	o.lastStall.Store(int64(o.now()))
	o.logger.Warn("this host or process was held up: others may have taken it out of rotation",
		"took", took.String(), "fix", adviseStall)
	o.publisher.stalled(took)
}

// onWatchEvent sends an event of the watch streams to the core.
func (o *owner) onWatchEvent(e watch.Event) {
	id := core.ID(e.Peer)
	switch e.Kind {
	case watch.Up:
		o.step(core.Up{Peer: id, Out: e.Out})
	case watch.Heard:
		o.step(core.Heard{Peer: id})
	case watch.Broke:
		o.step(core.Broke{Peer: id})
	case watch.Refused:
		o.step(core.Dialled{Peer: id, Result: core.Refused})
	case watch.Failed:
		o.step(core.Dialled{Peer: id, Result: core.TimedOut})
	case watch.Answered:
		o.step(core.Dialled{Peer: id, Result: core.Answered})
	case watch.Left:
		o.step(core.SaidLeave{Peer: id})
	}
}
