// Package probe tests which ways between this peer and another are open. It sends questions
// over UDP and over TCP. Each reply tells how its question and how the reply itself
// travelled. It goes to the address that this peer advertises, as gossip does. A member
// of an earlier release ignores the questions.
package probe

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/text"
	"github.com/peerhq/peer/cluster/internal/wire"
)

const (
	reachFor    = 5 * time.Second        // timeout for one member: two dials and a lost packet
	reachAgain  = 250 * time.Millisecond // between two datagrams of one kind
	reachTries  = 6                      // datagrams of each length: with 10 % packet loss one member in 10⁵ wrongly seems unreachable
	reachAll    = 20 * time.Second       // timeout for all members: HTTP clients wait half a minute
	reachStream = 3                      // times reachAgain: between two streams, because a member may be busy
	reachMost   = 64                     // members at the same time: each replies over a stream, and the port accepts 256

	// LongestDatagram is the greatest length of gossip datagrams, in bytes.
	LongestDatagram = 1400
)

// way is how a question or a reply is sent.
type way string

const (
	byTCP  way = "tcp"
	byUDP  way = "udp"
	byLong way = "long" // by UDP, in a datagram of LongestDatagram bytes
)

func (w way) known() bool { return w == byTCP || w == byUDP || w == byLong }

// Result tells which ways to one member are open.
type Result struct {
	Err   error // why no stream to it could be opened
	Asked bool  // false if there was no time for it

	Answered bool // at least one reply arrived; otherwise the fields below are unknown
	ToTCP    bool // a stream from here to there works
	FromTCP  bool // a stream from there to here works
	ToUDP    bool // the same for datagrams
	FromUDP  bool
	Long     bool // datagrams of the greatest length pass in both directions

	RTT   time.Duration // of the fastest reply
	Ahead time.Duration // how far its wall clock is ahead of ours, with an error of up to RTT/2
	Key   string        // fingerprint of its primary gossip key, "" if it has none
	// Report is the result of its Config.Report.
	Report json.RawMessage
}

type question struct {
	From core.ID `json:"from"`
	ID   uint64  `json:"id"`
	Way  way     `json:"way"`
	Back []way   `json:"back"` // how to reply
	Sent int64   `json:"sent"` // Unix time in ns, by the clock of From
	Pad  string  `json:"pad,omitempty"`
}

type reply struct {
	ID      uint64          `json:"id"`
	Way     way             `json:"way"` // of the question
	Back    way             `json:"back"`
	Sent    int64           `json:"sent"`  // of the question
	Taken   int64           `json:"taken"` // when the question arrived, by the clock of the member that replies
	Replied int64           `json:"replied"`
	Key     string          `json:"key,omitempty"`
	Report  json.RawMessage `json:"report,omitempty"`
	Pad     string          `json:"pad,omitempty"`

	heard time.Time // when it arrived, by our clock
}

// Target is a member to which frames are sent.
type Target struct {
	Name string // as the Host addresses it
	Addr netip.AddrPort
}

// Host is the peer that asks and answers. Its methods are called from many goroutines.
type Host interface {
	Self() core.ID
	// Key returns the fingerprint of the primary gossip key, "" if there is none.
	Key() string
	// Locate returns the address that an instance advertises.
	Locate(id core.ID) (to Target, ok bool)
	// Stream sends frame over TCP, and Datagram over UDP.
	Stream(to Target, frame []byte) error
	Datagram(to Target, frame []byte) error
	// Spawn runs f on a goroutine, unless this peer is closed. Answer also drops f while too
	// many answers are being sent: the member asks again.
	Spawn(f func())
	Answer(f func())
	Logger() hclog.Logger
}

// Config holds the settings of a Prober.
type Config struct {
	Now      func() time.Time // the wall clock
	Report   func() []byte    // JSON for the replies over TCP; may be nil
	Overhead int              // bytes that Host.Datagram adds to a frame
}

// Prober asks and answers the questions of one peer. It is safe for concurrent use.
type Prober struct {
	host    Host
	cfg     Config
	reaches reaches
}

// New returns a Prober.
func New(host Host, cfg Config) *Prober { return &Prober{host: host, cfg: cfg} }

// reaches are the running tests of members, by ID.
type reaches struct {
	mu   sync.Mutex
	open map[uint64]chan reply
}

// begin opens a test. Its ID is random, so that only those who see a question can reply.
func (r *reaches) begin() (id uint64, replies chan reply) {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	id = binary.BigEndian.Uint64(b[:])
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open == nil {
		r.open = map[uint64]chan reply{}
	}
	replies = make(chan reply, 4*reachTries)
	r.open[id] = replies
	return id, replies
}

func (r *reaches) end(id uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.open, id)
}

func (r *reaches) take(a reply) {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case r.open[a.ID] <- a:
	default: // the test has ended, or has too many replies
	}
}

// Reach tests the ways to each of targets, and returns the results in their order.
func (pr *Prober) Reach(ctx context.Context, targets []Target) []Result {
	ctx, cancel := context.WithTimeout(ctx, reachAll)
	defer cancel()
	out := make([]Result, len(targets))
	slots := make(chan struct{}, reachMost)
	var wg sync.WaitGroup
	for i, to := range targets {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if ctx.Err() == nil {
				out[i] = pr.reach(ctx, to)
			}
		})
	}
	wg.Wait()
	return out
}

func (pr *Prober) reach(ctx context.Context, to Target) Result {
	ctx, cancel := context.WithTimeout(ctx, reachFor)
	defer cancel()
	id, replies := pr.reaches.begin()
	defer pr.reaches.end(id)
	ask := func(w way, back ...way) error {
		return pr.send(to, w, wire.FrameReach, func(pad string) any {
			return question{From: pr.host.Self(), ID: id, Way: w, Back: back, Sent: pr.cfg.Now().UnixNano(), Pad: pad}
		})
	}
	r := Result{Asked: true}
	streams := make(chan error)
	again := time.NewTicker(reachAgain)
	defer again.Stop()
	for try := 0; ; try++ {
		if try%reachStream == 0 && !(r.ToTCP && r.FromTCP) {
			pr.host.Spawn(func() { // beside earlier ones, whose first packets may be lost
				select {
				case streams <- ask(byTCP, byUDP, byTCP):
				case <-ctx.Done():
				}
			})
		}
		if try < reachTries && !(r.FromTCP && r.ToUDP && r.FromUDP) {
			back := []way{byUDP}
			if try > 0 { // streams may be blocked in one direction
				back = append(back, byTCP)
			}
			_ = ask(byUDP, back...) // lost, as any datagram
		}
		if try < reachTries && !r.Long {
			_ = ask(byLong, byLong)
		}
		for waiting := true; waiting; {
			select {
			case a := <-replies:
				r.take(a)
			case err := <-streams:
				if !r.ToTCP {
					r.Err = err
				}
			case <-again.C:
				waiting = false
			case <-ctx.Done():
				return r
			}
			if r.ToTCP && r.FromTCP && r.ToUDP && r.FromUDP && r.Long {
				return r
			}
		}
	}
}

func (r *Result) take(a reply) {
	switch a.Way {
	case byTCP:
		r.ToTCP = true
		r.Err = nil
	case byUDP, byLong:
		r.ToUDP = true
	}
	switch a.Back {
	case byTCP:
		r.FromTCP = true
	case byUDP, byLong:
		r.FromUDP = true
	}
	r.Long = r.Long || a.Way == byLong && a.Back == byLong
	if a.Report != nil {
		r.Report = a.Report
	}
	sent := time.Unix(0, a.Sent)
	taken := time.Unix(0, a.Taken)
	replied := time.Unix(0, a.Replied)
	if rtt := max(a.heard.Sub(sent)-replied.Sub(taken), 0); !r.Answered || rtt < r.RTT {
		r.RTT, r.Ahead = rtt, (taken.Sub(sent)+replied.Sub(a.heard))/2
	}
	r.Answered = true
	r.Key = a.Key
}

// send sends the JSON of body(pad) as a frame of this kind. pad fills a long
// datagram.
func (pr *Prober) send(to Target, w way, kind byte, body func(pad string) any) error {
	encode := func(pad string) ([]byte, error) {
		b, err := json.Marshal(body(pad))
		return append([]byte{kind}, b...), err
	}
	frame, err := encode("")
	if err == nil && w == byLong {
		room := LongestDatagram - pr.cfg.Overhead - len(frame) - len(`,"pad":""`)
		frame, err = encode(strings.Repeat("-", max(room, 1)))
	}
	if err != nil {
		return fmt.Errorf("encode: %w", err)
	}
	if w == byTCP {
		return pr.host.Stream(to, frame)
	}
	return pr.host.Datagram(to, frame)
}

// Take handles a question or a reply. It is called in the receive path.
func (pr *Prober) Take(b []byte) error {
	if b[0] == wire.FrameReached {
		a := reply{heard: pr.cfg.Now()}
		if err := json.Unmarshal(b[1:], &a); err != nil {
			return errors.Join(core.ErrWire, err)
		}
		if a.Key != text.Safe(a.Key) { // it is shown to people
			return fmt.Errorf("%w: fingerprint in a reply", core.ErrWire)
		}
		pr.reaches.take(a)
		return nil
	}
	var q question
	if err := json.Unmarshal(b[1:], &q); err != nil {
		return errors.Join(core.ErrWire, err)
	}
	if !q.Way.known() { // the replies repeat it
		return fmt.Errorf("%w: way of a question", core.ErrWire)
	}
	taken := pr.cfg.Now().UnixNano()
	pr.host.Answer(func() { pr.reply(q, taken) })
	return nil
}

// reply replies to a question. It only sends to the address that the asking member
// advertises.
func (pr *Prober) reply(q question, taken int64) {
	to, ok := pr.host.Locate(q.From)
	if !ok {
		return
	}
	done := map[way]bool{}
	for _, w := range q.Back {
		if done[w] || !w.known() {
			continue
		}
		done[w] = true
		var report json.RawMessage
		if w == byTCP && pr.cfg.Report != nil {
			report = pr.cfg.Report()
		}
		if err := pr.send(to, w, wire.FrameReached, func(pad string) any {
			return reply{
				ID: q.ID, Way: q.Way, Back: w, Sent: q.Sent, Taken: taken, Replied: pr.cfg.Now().UnixNano(),
				Key: pr.host.Key(), Report: report, Pad: pad,
			}
		}); err != nil {
			pr.host.Logger().Debug("reply to a question for the ways", "member", to.Name, "addr", to.Addr.String(), "err", err)
		}
	}
}
