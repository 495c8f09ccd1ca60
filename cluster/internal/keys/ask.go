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

// pendingCommand is a command that waits for answers. It is guarded by Keyring.mu.
type pendingCommand struct {
	answers map[uint64]*answer // by instance, for each member that was asked; nil until it answers
	faults  map[uint64]error   // by instance, why it was not reached; nil if one attempt succeeded
	news    chan struct{}      // signals a new answer
}

// ask sends cmd, signed and encrypted with by, to each of targets, and again to those
// that do not answer. It returns one Outcome for each when all have answered or ctx is
// done.
func (r *Keyring) ask(ctx context.Context, cmd command, by *Key, targets []Member) []Outcome {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.life, cancel)()
	q := &pendingCommand{answers: map[uint64]*answer{}, faults: map[uint64]error{}, news: make(chan struct{}, 1)}
	for _, m := range targets {
		q.answers[m.Instance] = nil
	}
	cmd.id = r.addPending(q)
	defer r.removePending(cmd.id)
	frame := r.signFrame(by, cmd.encode())

	var sends sync.WaitGroup
	slots := make(chan struct{}, sendsAtOnce)
	for rest := targets; len(rest) > 0 && ctx.Err() == nil; rest = r.missing(q, targets) {
		for _, m := range rest {
			slots <- struct{}{}
			sends.Go(func() {
				free := sync.OnceFunc(func() { <-slots })
				defer free()
				defer time.AfterFunc(sendTakes, free).Stop()
				r.sent(q, m, r.cfg.Members.Send(ctx, m, frame, by))
			})
		}
		for again := time.After(resendAfter); len(r.missing(q, targets)) > 0; {
			select {
			case <-q.news:
				continue
			case <-again:
			case <-ctx.Done():
			}
			break
		}
		if r.ending() {
			break
		}
	}
	cancel()
	sends.Wait()
	return r.outcomes(q, cmd.op, targets)
}

// sent records the result of an attempt to send q's command to m.
func (r *Keyring) sent(q *pendingCommand, m Member, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, tried := q.faults[m.Instance]; !tried || err == nil {
		q.faults[m.Instance] = err
	}
}

// outcomes returns what is known of each of targets.
func (r *Keyring) outcomes(q *pendingCommand, op operation, targets []Member) (out []Outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range targets {
		o := Outcome{Name: m.Name, Addr: m.Addr}
		switch a := q.answers[m.Instance]; {
		case a != nil && a.failed:
			o.Keys, o.Err = a.fingerprints, &refusal{a.text}
		case a != nil:
			o.Keys, o.Note = a.fingerprints, a.text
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
func (r *Keyring) missing(q *pendingCommand, targets []Member) (out []Member) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range targets {
		if q.answers[m.Instance] == nil {
			out = append(out, m)
		}
	}
	return out
}

func (r *Keyring) addPending(q *pendingCommand) uint64 {
	id := r.random() | 1
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.pending[id] != nil {
		id += 2
	}
	r.pending[id] = q
	return id
}

func (r *Keyring) removePending(id uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.pending, id)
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
func (r *Keyring) takeAnswer(b []byte) error {
	body, _, err := r.verifyFrame(b) // signed with the key of the command, which may just have become old
	if err != nil {
		return err
	}
	a, err := parseAnswer(body)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	q := r.pending[a.id]
	if q == nil {
		return nil
	}
	if _, ok := q.answers[a.from]; !ok {
		return nil
	}
	q.answers[a.from] = &a
	r.latest = max(r.latest, a.later)
	select {
	case q.news <- struct{}{}:
	default:
	}
	return nil
}
