package keys

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// A key command (install, use, rotate, remove or list) is sent to each member over its own TCP
// stream, and each member answers over another. A retry does not wait for the previous attempt,
// which may be dialling a dead host or may have lost its first packets; the kernel retransmits
// those only after 1 and 3 s.

const (
	resendAfter = 700 * time.Millisecond // delay before a command is resent to members that have not answered

	// maxConcurrentSends is the number of slots for sends in progress. A send gives up its slot
	// after sendSlotTimeout, even if it has not finished. So at least 32 sends begin every 30 ms,
	// and 1,000 members are contacted within a second however slow the network is.
	maxConcurrentSends = 32
	sendSlotTimeout    = 30 * time.Millisecond
)

// pendingCommand is a command that waits for answers. Its maps are keyed by Member.Instance, the ID
// of a member's current run. It is guarded by requester.mu.
type pendingCommand struct {
	answers  map[uint64]*answer // an entry for each target; nil until it answers
	sendErrs map[uint64]error   // nil if any attempt to send succeeded
	answered chan struct{}      // signals a new answer
}

// requester sends key commands to other members, and collects their answers.
type requester struct {
	ring *Keyring

	mu           sync.Mutex
	pending      map[uint64]*pendingCommand
	highestEpoch uint64 // highest epoch (command timestamp) reported by a member that refused a command as stale
}

// request sends cmd, signed and encrypted with key, to each of targets, and resends it until they
// answer. It returns one Outcome per target when all have answered or ctx is done.
func (rq *requester) request(ctx context.Context, cmd command, key *Key, targets []Member) []Outcome {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(rq.ring.ctx, cancel)()
	pending := &pendingCommand{answers: map[uint64]*answer{}, sendErrs: map[uint64]error{}, answered: make(chan struct{}, 1)}
	for _, m := range targets {
		pending.answers[m.Instance] = nil
	}
	cmd.id = rq.addPending(pending)
	defer rq.removePending(cmd.id)
	frame := rq.ring.signFrame(key, cmd.encode())

	var sends sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentSends)
	for rest := targets; len(rest) > 0 && ctx.Err() == nil; rest = rq.unanswered(pending, targets) {
		for _, m := range rest {
			slots <- struct{}{}
			sends.Go(func() {
				free := sync.OnceFunc(func() { <-slots })
				defer free()
				defer time.AfterFunc(sendSlotTimeout, free).Stop()
				rq.recordSend(pending, m, rq.ring.cfg.Members.SendStream(ctx, m, frame, key))
			})
		}
		for again := time.After(resendAfter); len(rq.unanswered(pending, targets)) > 0; {
			select {
			case <-pending.answered:
				continue
			case <-again:
			case <-ctx.Done():
			}
			break
		}
		if rq.ring.stopping() {
			break
		}
	}
	cancel()
	sends.Wait()
	return rq.outcomes(pending, cmd.op, targets)
}

// recordSend records the result of an attempt to send the pending command to m.
func (rq *requester) recordSend(pending *pendingCommand, m Member, err error) {
	rq.mu.Lock()
	defer rq.mu.Unlock()
	if _, tried := pending.sendErrs[m.Instance]; !tried || err == nil {
		pending.sendErrs[m.Instance] = err
	}
}

// outcomes returns the result of the command for each of targets.
func (rq *requester) outcomes(pending *pendingCommand, op operation, targets []Member) (out []Outcome) {
	rq.mu.Lock()
	defer rq.mu.Unlock()
	for _, m := range targets {
		o := Outcome{Name: m.Name, Addr: m.Addr}
		switch a := pending.answers[m.Instance]; {
		case a != nil && a.failed:
			o.Keys = a.fingerprints
			o.Err = &refusedError{a.text}
		case a != nil:
			o.Keys = a.fingerprints
			o.Note = a.text
		case pending.sendErrs[m.Instance] != nil:
			o.Err = fmt.Errorf("not reached: %w", pending.sendErrs[m.Instance])
		case op == opUse || op == opRotate:
			o.Err = errors.New("no answer: the member will get the key as soon as it is reachable")
		default:
			o.Err = errors.New("no answer: repeat the command when it is back")
		}
		out = append(out, o)
	}
	return out
}

// unanswered returns the targets that have not answered.
func (rq *requester) unanswered(pending *pendingCommand, targets []Member) (out []Member) {
	rq.mu.Lock()
	defer rq.mu.Unlock()
	for _, m := range targets {
		if pending.answers[m.Instance] == nil {
			out = append(out, m)
		}
	}
	return out
}

// addPending registers pending under a new random ID, which it returns. The ID is made odd to avoid
// 0, because a command with the ID 0 gets no answer.
func (rq *requester) addPending(pending *pendingCommand) uint64 {
	id := rq.ring.randomUint64() | 1
	rq.mu.Lock()
	defer rq.mu.Unlock()
	for rq.pending[id] != nil {
		id += 2
	}
	rq.pending[id] = pending
	return id
}

func (rq *requester) removePending(id uint64) {
	rq.mu.Lock()
	defer rq.mu.Unlock()
	delete(rq.pending, id)
}

// receiveCommand verifies a command from another member, and runs it on a goroutine.
func (r *Keyring) receiveCommand(b []byte) error {
	body, key, err := r.verifyFrame(b)
	if err != nil {
		return err
	}
	cmd, err := parseCommand(body)
	if err != nil {
		return err
	}
	if key.IsOld() {
		// A key that was replaced may have leaked, so it must not authorize a change. It is
		// accepted only for a resend of the last command, whose answer may have been lost.
		if cmd.epoch != r.set.Load().epoch {
			return errNotCurrentKey
		}
		cmd.alreadyApplied = true
	}
	from, ok := r.cfg.Members.ByInstance(cmd.from)
	if !ok {
		return nil
	}
	r.spawn(func() { r.handleCommand(from, cmd, key.Key) })
	return nil
}

// handleCommand applies cmd, and sends the result to its sender, signed and encrypted with
// key.
func (r *Keyring) handleCommand(from Member, cmd command, key *Key) {
	a := answer{id: cmd.id, from: r.cfg.Members.Self().Instance}
	note, err := r.apply(cmd)
	a.text = note
	if err != nil {
		a.failed = true
		a.text = err.Error()
	}
	if stale, ok := errors.AsType[*staleEpochError](err); ok {
		a.laterEpoch = stale.epoch
	}
	a.fingerprints = r.set.Load().fingerprints()
	if cmd.id == 0 {
		return
	}
	if err := r.cfg.Members.SendStream(r.ctx, from, r.signFrame(key, a.encode()), key); err != nil {
		r.cfg.Logger.Debug("failed to answer a key command", "member", from.Name, "addr", from.Addr.String(), "err", err)
	}
}

// handleAnswer records the answer of a member.
func (rq *requester) handleAnswer(b []byte) error {
	body, _, err := rq.ring.verifyFrame(b) // accepts a replaced key too: the command may have replaced its own key
	if err != nil {
		return err
	}
	a, err := parseAnswer(body)
	if err != nil {
		return err
	}
	rq.mu.Lock()
	defer rq.mu.Unlock()
	pending := rq.pending[a.id]
	if pending == nil {
		return nil
	}
	if _, ok := pending.answers[a.from]; !ok {
		return nil
	}
	pending.answers[a.from] = &a
	rq.highestEpoch = max(rq.highestEpoch, a.laterEpoch)
	select {
	case pending.answered <- struct{}{}:
	default:
	}
	return nil
}
