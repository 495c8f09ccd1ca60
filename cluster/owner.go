package cluster

import (
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/watch"
)

// One goroutine owns the core. Everything else sends it inputs through a bounded queue
// and reads what it publishes. It never calls memberlist, a callback, the log or the
// network directly: other goroutines send, dial and exchange tables.

const (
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

// input is a task for the owner. Unset fields are skipped.
type input struct {
	in   core.Input
	many []core.Input
	do   func(*core.Core) // runs on the owner's goroutine; must not block
}

// submit sends in to the owner, and waits while its queue is full. It reports false if
// the cluster is closed.
func (c *Cluster) submit(in input) bool {
	select {
	case c.inputs <- in:
		return true
	case <-c.closing:
		return false
	}
}

// step lets the owner step the core with in.
func (c *Cluster) step(in core.Input) { c.submit(input{in: in}) }

// ask runs f on the owner's goroutine and waits for it. It reports false if the cluster
// is closed; then f does not run.
func (c *Cluster) ask(f func(*core.Core)) bool {
	done := make(chan struct{})
	if !c.submit(input{do: func(k *core.Core) { f(k); close(done) }}) {
		return false
	}
	select {
	case <-done:
	case <-c.ownerEnded:
		select {
		case <-done:
		default:
			return false
		}
	}
	return true
}

// now returns the time on the core's clock, since Start.
func (c *Cluster) now() time.Duration { return time.Since(c.started) }

// runOwner handles inputs and ticks until the cluster is closed.
func (c *Cluster) runOwner() {
	defer close(c.ownerEnded)
	c.pace = newPace(c.now())
	tick := time.NewTimer(core.TickEvery)
	defer tick.Stop()
	for {
		select {
		case <-c.closing:
			return
		case in := <-c.inputs:
			c.handle(in)
			for n := 1; n < inputBatch; n++ {
				select {
				case in := <-c.inputs:
					c.handle(in)
					continue
				default:
				}
				break
			}
			if wait := c.pace.sooner(c.now()); wait > 0 {
				tick.Reset(wait)
			}
		case <-tick.C:
			tick.Reset(c.tick(c.now()))
		case <-c.publishAt:
			c.publishAt = nil
		}
		c.publish()
		if c.core.Senior() != 0 {
			select {
			case c.junior <- struct{}{}:
			default:
			}
		}
	}
}

// noticeLate tells the core if this process did not run for a while, before it handles
// inputs that waited meanwhile. The silence of others in that time proves nothing.
func (c *Cluster) noticeLate() {
	now := c.now()
	if late := now - c.pace.due; late > core.TickEvery {
		c.pace.due = now
		c.carryOut(c.core.Step(now, core.Late{Gap: late}))
	}
}

// tick sends heartbeats if they are due, steps the core with a Tick, and returns the time
// until the next tick.
func (c *Cluster) tick(now time.Duration) time.Duration {
	c.noticeLate()
	if w := c.session.Load().watch; c.pace.beats(now, time.Now()) {
		w.Beat()
	} else {
		w.Repeat()
	}
	if now >= c.keysDue {
		c.keysDue = now + keysEvery
		c.session.Load().watch.CheckKeys()
	}
	links := c.readLinks()
	c.pace.checkLinks(now, links)
	c.route(now)
	c.carryOut(c.core.Step(now, core.Tick{Links: links}))
	c.endCalls(now)
	return c.pace.next(now)
}

// handle carries out one input.
func (c *Cluster) handle(in input) {
	c.noticeLate()
	if in.do != nil {
		in.do(c.core)
	}
	if news, ok := in.in.(core.News); ok && c.core.Foreign(news) {
		return
	}
	if in.in != nil {
		c.carryOut(c.core.Step(c.now(), in.in))
	}
	for _, one := range in.many {
		c.carryOut(c.core.Step(c.now(), one))
	}
}

// carryOut carries out an Output of the core.
func (c *Cluster) carryOut(out *core.Output) {
	if active(out) || c.core.Open() {
		c.pace.busy = c.now()
	}
	for _, b := range out.Heard {
		if p := c.pulses[b.Peer]; p != nil {
			p.touch(b.Age)
		}
	}
	for _, ch := range out.Changes {
		c.change(ch)
	}
	for _, m := range out.Forgotten {
		c.forgotten(m)
	}
	for _, s := range out.Sends {
		to := c.address(s.To)
		for _, frame := range c.encode(s.Msg) {
			c.out.send(to, frame)
		}
	}
	for _, cl := range out.Closes {
		if cl.OnlyOut {
			c.session.Load().watch.HangOut(uint64(cl.Peer))
		} else {
			c.session.Load().watch.Hang(uint64(cl.Peer), watch.Goodbye)
		}
	}
	for _, d := range out.Dials {
		c.session.Load().watch.Dial(uint64(d.Peer), d.Addr, d.Probe)
	}
	for _, t := range out.Contacts {
		c.contactLater(t)
	}
	for _, l := range out.Logs {
		switch l.Level {
		case core.LogWarn:
			c.logger.Warn(l.Text, l.Args...)
		case core.LogInfo:
			c.logger.Info(l.Text, l.Args...)
		}
	}
	if out.Stalled >= stallWarning {
		c.stalled(out.Stalled)
	}
}

// stalled reports that this process did not run for a while, in the log, in Stats and as
// an event.
func (c *Cluster) stalled(took time.Duration) {
	c.stalls.Add(1)
	c.stalledFor.Add(int64(took))
	c.lastStall.Store(int64(c.now()))
	c.logger.Warn("this host or process was held up: others may have taken it out of rotation",
		"took", took.String(), "fix", adviseStall)
	self := c.table[c.instance()]
	c.changed = append(c.changed, key{self.Name, self.Instance})
	c.emit(Event{Type: Stalled, Member: self, Before: self, Took: took})
}

// onWatchEvent sends an event of the watch streams to the core.
func (c *Cluster) onWatchEvent(e watch.Event) {
	id := core.ID(e.Peer)
	switch e.Kind {
	case watch.Up:
		c.step(core.Up{Peer: id, Out: e.Out})
	case watch.Heard:
		c.step(core.Heard{Peer: id})
	case watch.Broke:
		c.step(core.Broke{Peer: id})
	case watch.Refused:
		c.step(core.Dialled{Peer: id, Result: core.Refused})
	case watch.Failed:
		c.step(core.Dialled{Peer: id, Result: core.TimedOut})
	case watch.Answered:
		c.step(core.Dialled{Peer: id, Result: core.Answered})
	case watch.Left:
		c.step(core.SaidLeave{Peer: id})
	}
}
