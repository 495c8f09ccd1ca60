package keys

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// A command is sent to each member over its own stream, and each answers over another. No
// attempt waits for an earlier one. That may be for a dead host, or have lost its first
// packets, which the kernel repeats only after 1 and 3 s.

const (
	resendAfter = 700 * time.Millisecond // to members that have not answered

	// sendsAtOnce bounds the streams that are being opened, not counting those that have
	// taken longer than sendTakes. So 1,000 members are asked within a second on any network.
	sendsAtOnce = 32
	sendTakes   = 30 * time.Millisecond
)

// pendingCommand is a command that waits for answers. It is guarded by asker.mu.
type pendingCommand struct {
	answers map[uint64]*answer // by instance, for each member that was asked; nil until it answers
	faults  map[uint64]error   // by instance, why it was not reached; nil if one attempt succeeded
	news    chan struct{}      // signals a new answer
}

// asker sends commands to other members, and collects their answers.
type asker struct {
	ring *Keyring

	mu      sync.Mutex
	pending map[uint64]*pendingCommand
	latest  uint64 // the highest epoch of another member that refused a command
}

// ask sends cmd, signed and encrypted with by, to each of targets, and again to those
// that do not answer. It returns one Outcome for each when all have answered or ctx is
// done.
func (as *asker) ask(ctx context.Context, cmd command, by *Key, targets []Member) []Outcome {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(as.ring.life, cancel)()
	q := &pendingCommand{answers: map[uint64]*answer{}, faults: map[uint64]error{}, news: make(chan struct{}, 1)}
	for _, m := range targets {
		q.answers[m.Instance] = nil
	}
	cmd.id = as.addPending(q)
	defer as.removePending(cmd.id)
	frame := as.ring.signFrame(by, cmd.encode())

	var sends sync.WaitGroup
	slots := make(chan struct{}, sendsAtOnce)
	for rest := targets; len(rest) > 0 && ctx.Err() == nil; rest = as.missing(q, targets) {
		for _, m := range rest {
			slots <- struct{}{}
			sends.Go(func() {
				free := sync.OnceFunc(func() { <-slots })
				defer free()
				defer time.AfterFunc(sendTakes, free).Stop()
				as.sent(q, m, as.ring.cfg.Members.Send(ctx, m, frame, by))
			})
		}
		for again := time.After(resendAfter); len(as.missing(q, targets)) > 0; {
			select {
			case <-q.news:
				continue
			case <-again:
			case <-ctx.Done():
			}
			break
		}
		if as.ring.ending() {
			break
		}
	}
	cancel()
	sends.Wait()
	return as.outcomes(q, cmd.op, targets)
}

// sent records the result of an attempt to send q's command to m.
func (as *asker) sent(q *pendingCommand, m Member, err error) {
	as.mu.Lock()
	defer as.mu.Unlock()
	if _, tried := q.faults[m.Instance]; !tried || err == nil {
		q.faults[m.Instance] = err
	}
}

// outcomes returns what is known of each of targets.
func (as *asker) outcomes(q *pendingCommand, op operation, targets []Member) (out []Outcome) {
	as.mu.Lock()
	defer as.mu.Unlock()
	for _, m := range targets {
		o := Outcome{Name: m.Name, Addr: m.Addr}
		switch a := q.answers[m.Instance]; {
		case a != nil && a.failed:
			o.Keys = a.fingerprints
			o.Err = &refusal{a.text}
		case a != nil:
			o.Keys = a.fingerprints
			o.Note = a.text
		case q.faults[m.Instance] != nil:
			o.Err = fmt.Errorf("not reached: %w", q.faults[m.Instance])
		case op == opUse || op == opRotate:
			o.Err = errors.New("no answer: it gets the key as soon as it is heard from")
		default:
			o.Err = errors.New("no answer: repeat the command when it is back")
		}
		out = append(out, o)
	}
	return out
}

// missing returns the targets that have not answered.
func (as *asker) missing(q *pendingCommand, targets []Member) (out []Member) {
	as.mu.Lock()
	defer as.mu.Unlock()
	for _, m := range targets {
		if q.answers[m.Instance] == nil {
			out = append(out, m)
		}
	}
	return out
}

func (as *asker) addPending(q *pendingCommand) uint64 {
	id := as.ring.random() | 1
	as.mu.Lock()
	defer as.mu.Unlock()
	for as.pending[id] != nil {
		id += 2
	}
	as.pending[id] = q
	return id
}

func (as *asker) removePending(id uint64) {
	as.mu.Lock()
	defer as.mu.Unlock()
	delete(as.pending, id)
}

// takeCommand checks a command from another member, and carries it out on a goroutine.
func (r *Keyring) takeCommand(b []byte) error {
	body, by, err := r.verifyFrame(b)
	if err != nil {
		return err
	}
	cmd, err := parseCommand(body)
	if err != nil {
		return err
	}
	if by.Old() {
		// It may be a repetition of the last command, whose answer was lost: answer again.
		if cmd.epoch != r.set.Load().epoch {
			return errOldKey
		}
		cmd.repeated = true
	}
	from, ok := r.cfg.Members.Instance(cmd.from)
	if !ok {
		return nil
	}
	r.spawn(func() { r.handleCommand(from, cmd, by.Key) })
	return nil
}

// handleCommand applies cmd, and sends the result to the member to, with the key by.
func (r *Keyring) handleCommand(to Member, cmd command, by *Key) {
	a := answer{id: cmd.id, from: r.cfg.Members.Self().Instance}
	note, err := r.apply(cmd)
	if a.text = note; err != nil {
		a.failed, a.text = true, err.Error()
	}
	if late, ok := errors.AsType[*lateError](err); ok {
		a.later = late.epoch
	}
	a.fingerprints = r.set.Load().fingerprints()
	if cmd.id == 0 {
		return
	}
	if err := r.cfg.Members.Send(r.life, to, r.signFrame(by, a.encode()), by); err != nil {
		r.cfg.Logger.Debug("answer about keys", "member", to.Name, "addr", to.Addr.String(), "err", err)
	}
}

// takeAnswer records the answer of a member.
func (as *asker) takeAnswer(b []byte) error {
	body, _, err := as.ring.verifyFrame(b) // signed with the key of the command, which may just have become old
	if err != nil {
		return err
	}
	a, err := parseAnswer(body)
	if err != nil {
		return err
	}
	as.mu.Lock()
	defer as.mu.Unlock()
	q := as.pending[a.id]
	if q == nil {
		return nil
	}
	if _, ok := q.answers[a.from]; !ok {
		return nil
	}
	q.answers[a.from] = &a
	as.latest = max(as.latest, a.later)
	select {
	case q.news <- struct{}{}:
	default:
	}
	return nil
}
