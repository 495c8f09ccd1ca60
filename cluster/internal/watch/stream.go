package watch

import (
	"encoding/binary"
	"errors"
	"net"
	"sync"
	"syscall"
	"time"
)

// The types of frames. A frame is a message on a stream: a type byte and a MAC. Goodbye and Leaving
// are the closing frames, which tell the receiver that the end of the stream is no crash.
const (
	frameBeat = 'b' // a heartbeat
	frameEcho = 'e' // the answer to a heartbeat

	// Goodbye ends a stream that is no longer needed.
	Goodbye byte = 'G'
	// Leaving ends a stream because this peer leaves the cluster.
	Leaving byte = 'L'
)

const (
	// heardEventGap is the silence after which the next frame or datagram causes a Heard event.
	heardEventGap = time.Second
	// writeTimeout bounds a write on a connection that has no non-blocking write (no socketWriter).
	// A write takes that long only if the peer does not read.
	writeTimeout = 20 * time.Millisecond
	// tcpUserTimeout is how long sent bytes may stay unacknowledged. Without it, TCP would
	// retransmit ever more slowly after an outage, and the stream would stay silent for minutes.
	tcpUserTimeout = 2500 * time.Millisecond
	// keepAliveIdle is how long a stream may be idle before TCP sends a keep-alive:
	// heartbeats are datagrams, and firewalls forget idle connections.
	keepAliveIdle = time.Minute
)

// stream is an open, authenticated TCP connection on which two peers exchange heartbeats.
type stream struct {
	conn     net.Conn
	peer     *peer  // set before other goroutines see the stream
	outbound bool   // dialled by this side
	key      secret // the secret that authenticated the handshake

	// Watcher.mu guards these.
	endedLocally bool // this side has ended the stream, so its end is not reported
	keyStale     bool // CheckKeys has found that its key was removed

	beats     beatTracker // heartbeats sent and their echoes; used only if outbound
	datagrams datagramCodec

	// Only the reading goroutine uses these fields.
	verifier signer
	buf      [maxPending * frameSize]byte

	// writeMu guards the fields below. It is held only to write a frame.
	writeMu sync.Mutex
	signer  signer
	socket  *socketWriter // nil if conn is not a socket
	unsent  []byte        // frames that wait to be written; the first may be partly written
}

// newStream returns the stream after a handshake that k authenticated. outbound is true if this
// side dialled.
func newStream(conn net.Conn, outbound bool, k *secret, hello, reply nonce) *stream {
	setUserTimeout(conn, tcpUserTimeout)
	if c, ok := conn.(interface {
		SetKeepAliveConfig(net.KeepAliveConfig) error
	}); ok {
		_ = c.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: keepAliveIdle, Interval: time.Second, Count: 3})
	}
	writes := fromAcceptor
	reads := fromDialler
	if outbound {
		writes, reads = reads, writes
	}
	return &stream{
		conn:     conn,
		outbound: outbound,
		key:      *k,
		socket:   newSocketWriter(conn),
		unsent:   make([]byte, 0, (maxPending+1)*frameSize),
		signer:   k.newSigner(writes, hello, reply),
		verifier: k.newSigner(reads, hello, reply),
		datagrams: datagramCodec{
			id:       binary.BigEndian.Uint32(reply[:]),
			signer:   k.newSigner(writes, hello, reply),
			verifier: k.newSigner(reads, hello, reply),
		},
	}
}

// send writes a frame, after those that could not be written before. It reports false if
// the peer has not read for so long that the buffer is full.
func (s *stream) send(typ byte) bool {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if len(s.unsent)+frameSize > cap(s.unsent) {
		return false
	}
	s.unsent = s.signer.appendFrame(s.unsent, typ)
	s.flush()
	return true
}

// flush writes unsent frames, as many as the socket accepts. The caller holds s.writeMu.
func (s *stream) flush() {
	if len(s.unsent) == 0 {
		return
	}
	n := 0
	if s.socket != nil {
		n = s.socket.write(s.unsent)
	} else {
		_ = s.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
		n, _ = s.conn.Write(s.unsent)
		_ = s.conn.SetWriteDeadline(time.Time{}) // otherwise its timer wakes the process for nothing
	}
	remaining := copy(s.unsent, s.unsent[n:])
	s.unsent = s.unsent[:remaining]
}

// flushUnsent writes the frames that could not be written before.
func (s *stream) flushUnsent() {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.flush()
}

// installDialled makes s, which the attempt a has opened, the outbound stream of its peer. It ends
// s instead if the stream is no longer wanted.
func (w *Watcher) installDialled(s *stream, a *dialAttempt) {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer w.removeAttempt(a)
	switch {
	case w.closed:
		w.endStream(s, 0, nil)
	case a.abandoned:
		w.endStream(s, w.closingFrame(), a.leaveWait)
	default:
		w.install(s, a.peer)
	}
}

// installAccepted makes s the inbound stream of the peer with the ID from. It ends s instead if
// that peer is not known, or after Leave or Close.
func (w *Watcher) installAccepted(s *stream, from uint64, known bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.closed:
		w.endStream(s, 0, nil)
	case w.left || !known:
		w.endStream(s, w.closingFrame(), nil)
	default:
		w.install(s, w.peerFor(from))
	}
}

// closingFrame returns the frame that ends a stream: Leaving after Leave, otherwise Goodbye.
// The caller holds w.mu.
func (w *Watcher) closingFrame() byte {
	if w.left {
		return Leaving
	}
	return Goodbye
}

// install replaces the older stream of the same direction by s, and starts to read s. The
// caller holds w.mu.
func (w *Watcher) install(s *stream, p *peer) {
	s.peer = p
	p.lastHeard.Store(w.now()) // the handshake counts as a sign of life
	old := &p.in
	if s.outbound {
		old = &p.out
	}
	w.endStream(*old, Goodbye, nil)
	*old = s
	w.byDatagramID[s.datagrams.id] = s
	w.wg.Go(func() { w.read(s) })
}

// endStream sends closingFrame on s, unless closingFrame is 0, and closes s. s may be nil. The
// write may block, so a new goroutine does both. If written is not nil, the caller can wait on it
// for that goroutine. The caller holds w.mu.
func (w *Watcher) endStream(s *stream, closingFrame byte, written *sync.WaitGroup) {
	if s == nil {
		return
	}
	w.markEnded(s)
	if written != nil {
		written.Add(1)
	}
	w.wg.Go(func() {
		if closingFrame != 0 {
			s.send(closingFrame)
		}
		s.conn.Close()
		if written != nil {
			written.Done()
		}
	})
}

// markEnded marks s as ended by this side. The caller holds w.mu.
func (w *Watcher) markEnded(s *stream) {
	s.endedLocally = true
	delete(w.conns, s.conn)
	if w.byDatagramID[s.datagrams.id] == s {
		delete(w.byDatagramID, s.datagrams.id)
	}
}

// errStalled ends a stream whose peer sends but does not read.
var errStalled = errors.New("the other side does not read")

// read reads s until it ends, and reports its opening and its end as events.
func (w *Watcher) read(s *stream) {
	w.cfg.OnEvent(Event{Peer: s.peer.id, Kind: Up, Outbound: s.outbound})
	e := Event{Peer: s.peer.id, Outbound: s.outbound}
	e.Kind, e.Err = w.readFrames(s)
	wasLast := w.uninstall(s, e.Kind == Left)
	if wasLast && e.Kind != 0 {
		w.log.Debug("stream ended", "member", memberID(e.Peer), "addr", s.conn.RemoteAddr(), "cause", e.Kind, "err", e.Err)
		w.cfg.OnEvent(e)
	}
}

// readFrames handles the frames on s until its end. It returns the event kind for that end, 0
// for none.
func (w *Watcher) readFrames(s *stream) (Kind, error) {
	have := 0
	for {
		n, err := s.conn.Read(s.buf[have:])
		have += n
		b := s.buf[:have]
		for ; len(b) >= frameSize; b = b[frameSize:] {
			typ, ok := s.verifier.verify(b)
			if !ok {
				w.badMACs.Add(1)
				return 0, ErrAuth
			}
			switch typ {
			case frameBeat:
				if !s.send(frameEcho) {
					return Broken, errStalled
				}
			case frameEcho:
				s.beats.recordStreamEcho(w.now())
			case Goodbye:
				return 0, nil
			case Leaving:
				return Left, nil
			}
			w.markHeard(s)
		}
		have = copy(s.buf[:], b)
		if err != nil {
			return Broken, err
		}
	}
}

// markHeard records that the peer of s was heard, and reports a Heard event after a long silence.
func (w *Watcher) markHeard(s *stream) {
	now := w.now()
	previous := s.peer.lastHeard.Swap(now)
	if now-previous >= int64(heardEventGap) && w.isActive(s) {
		w.cfg.OnEvent(Event{Peer: s.peer.id, Kind: Heard, Outbound: s.outbound})
	}
}

// isActive reports whether this side has not ended s.
func (w *Watcher) isActive(s *stream) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !s.endedLocally
}

// uninstall closes s and removes it from its peer. If both is true, it does the same to the peer's
// other stream. It reports whether the peer has thereby lost its last stream, and always false if
// this side had ended s before.
func (w *Watcher) uninstall(s *stream, both bool) (last bool) {
	w.mu.Lock()
	ended := []net.Conn{s.conn}
	if p := s.peer; !s.endedLocally {
		for _, slot := range []**stream{&p.out, &p.in} {
			t := *slot
			affected := t == s || both
			if t != nil && affected {
				*slot = nil
				w.markEnded(t)
				ended = append(ended, t.conn)
			}
		}
		last = !w.closed && p.out == nil && p.in == nil
		w.removeIfIdle(p)
	}
	w.mu.Unlock()
	closeAll(ended)
	return last
}

// setUserTimeout sets TCP_USER_TIMEOUT if it can. Failure is harmless: the user of the Watcher
// notices a stalled stream by its missing echoes, and dials again.
func setUserTimeout(conn net.Conn, d time.Duration) {
	sc, ok := conn.(syscall.Conn)
	if !ok {
		return // conn is not an operating system socket, as in tests
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) { setSocketUserTimeout(int(fd), d) })
}
