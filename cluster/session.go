package cluster

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/join"
	"github.com/peerhq/peer/cluster/internal/port"
	"github.com/peerhq/peer/cluster/internal/watch"
	"github.com/peerhq/peer/cluster/internal/wire"
)

// An instance is the ID of one run of a peer; later instances are greater. memberlist and the watch
// streams (the connections that carry heartbeats) cannot change their identity or address while
// running. So the peer starts a new session, as a new instance that replaces the old one on every
// member, when:
//   - the address of this host changes,
//   - a forged record has used up the old instance's version numbers,
//   - another peer has generated the same instance ID, or
//   - an older peer has the same name but a greater instance; the lower one keeps the name.

const (
	// addressCheckInterval is how often the address to advertise is chosen again.
	addressCheckInterval = 3 * time.Second
	// initialExchanges is how many members a new session immediately exchanges tables with.
	initialExchanges = 3
)

// session is this peer's current instance, with its address and connections.
type session struct {
	instance Instance
	addr     netip.AddrPort // advertised address
	ml       *memberlist.Memberlist
	watch    *watch.Watcher
}

// sessions starts and ends the sessions of this peer, and chooses their address.
type sessions struct {
	*env
	loop        *coreLoop
	publisher   *publisher
	announcer   *announcer
	joiner      *join.Joiner
	newDelegate func(Instance) delegate

	chooser      chooser
	nameConflict chan struct{} // signals that an older peer has the same name
	changeMu     sync.Mutex    // held while the session changes or ends
}

// start starts a session and makes it the current one. The previous session must have ended.
func (ss *sessions) start(inst Instance, addr netip.AddrPort) error {
	s := &session{instance: inst, addr: addr}
	s.watch = watch.New(watch.Config{
		Self: uint64(inst), Label: ss.cfg.Label, Keys: ss.keys.SigningKeys, Versions: [2]byte{wire.MinVersion, wire.MaxVersion},
		Dial: ss.cfg.Network.Dial, Send: ss.port.SendWatchPacket, IsKnown: ss.loop.mayBeAlive, OnEvent: ss.loop.onWatchEvent, Logger: ss.logger.Named("watch"),
	})
	if old := ss.session.Load(); old != nil {
		s.ml = old.ml // serves senders until the new memberlist exists
	}
	ss.session.Store(s)
	d := ss.newDelegate(inst)
	d.c.nodes.clear()
	m := swimConfig()
	m.Name = nodeName(ss.cfg.Name, inst)
	m.Label = ss.cfg.Label
	m.Transport = sharedPort{ss.port}
	m.BindAddr = addr.Addr().String()
	m.BindPort = int(addr.Port())
	m.AdvertiseAddr = m.BindAddr
	m.AdvertisePort = m.BindPort
	m.Delegate = d
	m.Events = d
	m.Alive = d
	m.Merge = d
	m.Ping = d
	m.Logger = ss.port.Logger()
	ml, err := memberlist.Create(m)
	if err != nil {
		s.watch.Close()
		return fmt.Errorf("start gossip: %w", err)
	}
	ss.session.Store(&session{instance: inst, addr: addr, ml: ml, watch: s.watch})
	return nil
}

// sharedPort wraps the gossip port as memberlist's transport. It ignores Shutdown, so that the
// port stays open across sessions.
type sharedPort struct{ *port.Port }

func (sharedPort) Shutdown() error { return nil }

// end ends the current session.
func (ss *sessions) end() error {
	s := ss.session.Load()
	err := s.ml.Shutdown()
	s.watch.Close()
	return err
}

// shutdown ends the current session and closes the port.
func (ss *sessions) shutdown() error {
	err := ss.end()
	if e := ss.port.Shutdown(); err == nil {
		err = e
	}
	return err
}

// supervise runs until Leave or Close. It starts a new session whenever this host's address
// has changed, the instance has become unusable (core.Core.NeedsNewID), or an older peer has the
// same name.
func (ss *sessions) supervise() {
	t := time.NewTicker(addressCheckInterval)
	defer t.Stop()
	nameConflict := ss.nameConflict
	for {
		select {
		case <-ss.closing:
			return
		case <-ss.leaving:
			return
		case <-t.C:
			nameConflict = ss.nameConflict
			// Repairing memberlist's node table shares this ticker, because every extra wake-up
			// costs an idle peer CPU time.
			ss.newDelegate(ss.instance()).introduceMissing()
		case <-nameConflict:
			// Handle at most one conflict per tick, because forged gossip could otherwise cause new
			// sessions without pause.
			nameConflict = nil
		}
		var needsNewID bool
		var olderDuplicate core.ID
		ss.loop.exec(func(k *core.Core) {
			needsNewID = k.NeedsNewID()
			olderDuplicate = k.LongerRunningDuplicate()
		})
		ss.chooser.mu.Lock()
		ss.checkAddress(needsNewID, Instance(olderDuplicate))
		ss.chooser.mu.Unlock()
	}
}

// move starts a new session at the address ip. The new instance sorts after the current one and
// after olderDuplicate, an older peer with the same name, or 0.
func (ss *sessions) move(ip netip.Addr, olderDuplicate Instance) error {
	ss.changeMu.Lock()
	defer ss.changeMu.Unlock()
	if ss.isLeaving() {
		return nil
	}
	old := ss.session.Load()
	addr := netip.AddrPortFrom(ip, old.addr.Port())
	inst, err := newInstance(ss.cfg.Now(), max(old.instance, olderDuplicate), ss.cfg.Rand)
	if err != nil {
		return err
	}
	switch {
	case addr != old.addr:
		ss.logger.Warn("the address of this host has changed; switching to the new address", "addr", addr.String(), "old", old.addr.String())
	case olderDuplicate != 0:
		ss.logger.Warn("another peer with this name started earlier, although the clocks disagree: leaving the name to it", "fix", "rename one of them")
	default:
		ss.logger.Warn("another peer has the same instance id, or somebody forged a record of this one: continuing as a new instance",
			"fix", "if this repeats, encrypt gossip or change its key")
	}
	ss.loop.exec(func(*core.Core) { ss.announcer.setCallOrigin(old.instance) })
	if err := ss.end(); err != nil {
		ss.logger.Debug("failed to end the session at the old address", "err", err)
	}
	if err := ss.start(inst, addr); err != nil {
		return err
	}
	ss.loop.exec(func(k *core.Core) {
		ss.loop.apply(k.Step(ss.now(), core.Move{ID: core.ID(inst), Addr: addr}))
		ss.publisher.publish()
	})
	for _, a := range ss.sampleAlive(initialExchanges) {
		ss.joiner.ContactAsync(core.PushPull{Addr: a})
	}
	ss.joiner.WakeSeedLoop()
	return nil
}

// sampleAlive returns the addresses of at most n random other members that are alive.
func (ss *sessions) sampleAlive(n int) []netip.AddrPort {
	var addrs []netip.AddrPort
	for _, m := range ss.view.Load().Members {
		if !m.Self && m.State == Alive {
			addrs = append(addrs, m.Addr)
		}
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs[:min(len(addrs), n)]
}
