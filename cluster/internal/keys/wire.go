package keys

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/peerhq/peer/cluster/internal/text"
)

// Members exchange three kinds of frames (messages) about keys, all signed with an installed key.
// A command changes or lists the keys, an answer reports its result, and a progress frame announces
// the sender's stage in the switch from unencrypted to encrypted gossip:
//
//	command   {id, instance of the sender, epoch, op, grace in seconds, key}
//	answer    {id, instance of the sender, result, fingerprints, epoch, text}
//	progress  {instance, stage, fingerprint of the key that it encrypts with}
//
// An epoch is the logical timestamp that orders commands. An instance identifies one run of a peer.
// Instances, IDs and epochs have 8 bytes in big endian, the grace has 4. An answer has an
// epoch only if its result is answerStaleEpoch.

// The first bytes of the frames for Keyring.HandleFrame.
const (
	FrameCommand  = 'K'
	FrameAnswer   = 'k'
	FrameProgress = 'S'
)

const (
	fingerprintSize = 16  // hexadecimal digits
	maxAnswerText   = 200 // bytes
)

var errMalformed = errors.New("malformed gossip")

// operation is the action that a command requests.
type operation byte

const (
	opInstall operation = 'i'
	opUse     operation = 'u' // installs the key if it is missing; it replaces the primary (encrypting) key
	opRotate  operation = 'o' // like opUse, but it replaces all other keys
	opRemove  operation = 'r'
	opList    operation = 'l'
)

// command is a FrameCommand, before it is signed.
type command struct {
	id    uint64 // identifies the answers; 0 if none is wanted
	from  uint64 // the sender's instance ID
	epoch uint64
	op    operation
	grace uint32 // seconds for which replaced keys are still accepted
	key   []byte // the raw key, or its fingerprint for opRemove

	alreadyApplied bool // the receiver has already applied the command; not sent on the wire
}

// The results in an answer.
const (
	answerDone byte = iota
	answerRefused
	answerStaleEpoch // refused, because a later command has already been applied
)

// answer is a FrameAnswer, before it is signed.
type answer struct {
	id           uint64
	from         uint64 // the sender's instance ID
	failed       bool
	laterEpoch   uint64 // epoch of the later command, for answerStaleEpoch; otherwise 0
	fingerprints []string
	text         string // the error if failed is set, otherwise a note for the operator
}

// progress is the stage of a member in the switch to encryption. It is a FrameProgress
// before it is signed.
type progress struct {
	from        uint64 // the sender's instance ID
	stage       stage
	fingerprint string
}

func (cmd command) encode() []byte {
	b := binary.BigEndian.AppendUint64([]byte{FrameCommand}, cmd.id)
	b = binary.BigEndian.AppendUint64(b, cmd.from)
	b = binary.BigEndian.AppendUint64(b, cmd.epoch)
	b = append(b, byte(cmd.op))
	b = binary.BigEndian.AppendUint32(b, cmd.grace)
	return append(b, cmd.key...)
}

func parseCommand(b []byte) (command, error) {
	const headerSize = 8 + 8 + 8 + 1 + 4
	if len(b) < headerSize {
		return command{}, fmt.Errorf("%w: key command", errMalformed)
	}
	cmd := command{
		id:    binary.BigEndian.Uint64(b),
		from:  binary.BigEndian.Uint64(b[8:]),
		epoch: binary.BigEndian.Uint64(b[16:]),
		op:    operation(b[24]),
		grace: binary.BigEndian.Uint32(b[25:]),
		key:   b[headerSize:],
	}
	n := len(cmd.key)
	switch cmd.op {
	case opInstall, opUse, opRotate:
		if n == 16 || n == 24 || n == 32 {
			return cmd, nil
		}
	case opRemove:
		if n == fingerprintSize {
			return cmd, nil
		}
	case opList:
		if n == 0 {
			return cmd, nil
		}
	}
	return command{}, fmt.Errorf("%w: key command", errMalformed)
}

func (a answer) encode() []byte {
	b := binary.BigEndian.AppendUint64([]byte{FrameAnswer}, a.id)
	b = binary.BigEndian.AppendUint64(b, a.from)
	result := answerDone
	switch {
	case a.laterEpoch != 0:
		result = answerStaleEpoch
	case a.failed:
		result = answerRefused
	}
	b = append(b, result, byte(len(a.fingerprints)))
	for _, p := range a.fingerprints {
		b = append(b, p...)
	}
	if a.laterEpoch != 0 {
		b = binary.BigEndian.AppendUint64(b, a.laterEpoch)
	}
	return append(b, a.text[:min(len(a.text), maxAnswerText)]...)
}

func parseAnswer(b []byte) (answer, error) {
	const headerSize = 8 + 8 + 2
	if len(b) < headerSize || b[16] > answerStaleEpoch || b[17] > maxKeys {
		return answer{}, fmt.Errorf("%w: answer about keys", errMalformed)
	}
	a := answer{id: binary.BigEndian.Uint64(b), from: binary.BigEndian.Uint64(b[8:]), failed: b[16] != answerDone}
	staleEpoch := b[16] == answerStaleEpoch
	n := int(b[17])
	b = b[headerSize:]
	minSize := fingerprintSize * n
	if staleEpoch {
		minSize += 8
	}
	if len(b) < minSize || len(b) > minSize+maxAnswerText {
		return answer{}, fmt.Errorf("%w: answer about keys", errMalformed)
	}
	for range n {
		p := string(b[:fingerprintSize])
		if strings.Trim(p, "0123456789abcdef") != "" {
			return answer{}, fmt.Errorf("%w: answer about keys", errMalformed)
		}
		a.fingerprints = append(a.fingerprints, p)
		b = b[fingerprintSize:]
	}
	if staleEpoch {
		a.laterEpoch = binary.BigEndian.Uint64(b)
		b = b[8:]
	}
	a.text = text.Safe(string(b))
	return a, nil
}

func (p progress) encode() []byte {
	b := binary.BigEndian.AppendUint64([]byte{FrameProgress}, p.from)
	return append(append(b, byte(p.stage)), p.fingerprint...)
}

func parseProgress(b []byte) (progress, error) {
	if len(b) != 8+1+fingerprintSize || stage(b[8]) > stageSendEncrypted {
		return progress{}, fmt.Errorf("%w: progress of encryption", errMalformed)
	}
	return progress{from: binary.BigEndian.Uint64(b), stage: stage(b[8]), fingerprint: string(b[9:])}, nil
}
