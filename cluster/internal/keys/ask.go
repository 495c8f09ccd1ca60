package keys

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// A command is sent to each member over its own stream, and each answers over another.

const (
	resendAfter = 700 * time.Millisecond // to members that have not answered
	sendsAtOnce = 32
)

// pendingCommand is a command that waits for answers. It is guarded by Keyring.mu.
type pendingCommand struct {
	answers map[uint64]*answer // by instance, for each member that was asked; nil until it answers
	news    chan struct{}      // signals a new answer
}

// ask sends cmd, signed and encrypted with by, to each of targets, and again to those
// that do not answer. It returns one Outcome for each when all have answered or ctx is
// done.
func (r *Keyring) ask(ctx context.Context, cmd command, by *Key, targets []Member) []Outcome {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.life, cancel)()
	q := &pendingCommand{answers: map[uint64]*answer{}, news: make(chan struct{}, 1)}
	for _, m := range targets {
		q.answers[m.Instance] = nil
	}
	cmd.id = r.addPending(q)
	defer r.removePending(cmd.id)
	frame := r.signFrame(by, cmd.encode())

	faults := map[uint64]error{}
	for rest := targets; len(rest) > 0 && ctx.Err() == nil; rest = r.missing(q, targets) {
		r.sendAll(ctx, rest, frame, by, faults)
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

	r.mu.Lock()
	defer r.mu.Unlock()
	var out []Outcome
	for _, m := range targets {
		o := Outcome{Name: m.Name, Addr: m.Addr}
		switch a := q.answers[m.Instance]; {
		case a != nil && a.failed:
			o.Keys, o.Err = a.fingerprints, &refusal{a.text}
		case a != nil:
			o.Keys, o.Note = a.fingerprints, a.text
		case faults[m.Instance] != nil:
			o.Err = fmt.Errorf("not reached: %w", faults[m.Instance])
		default:
			o.Err = errors.New("no answer: it gets the key as soon as it is heard from")
		}
		out = append(out, o)
	}
	return out
}

// sendAll sends frame to each of targets, and stores the errors in faults.
func (r *Keyring) sendAll(ctx context.Context, targets []Member, frame []byte, by *Key, faults map[uint64]error) {
	var mu sync.Mutex // guards faults
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := make(chan struct{}, sendsAtOnce)
	for _, m := range targets {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			err := r.cfg.Members.Send(ctx, m, frame, by)
			mu.Lock()
			defer mu.Unlock()
			faults[m.Instance] = err
		})
	}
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
		cmd.op = opList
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
