package port

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/peerhq/peer/cluster/internal/text"
	"github.com/peerhq/peer/internal/base/naming"
	"github.com/peerhq/peer/internal/base/neterr"
)

// memberlist reports a failed join as one line of text, which looks much the same whether the
// remote side has another key or is a web server. The bytes of the answer tell these cases apart,
// so the port keeps a trace (joinTrace) of each attempt.

// These are the error messages sent to a stream that is refused. They reveal neither keys nor
// labels (cluster names). Each must fit a MessagePack fixstr, which holds 31 bytes.
const (
	reasonWrongLabel  = "label of another cluster"
	reasonWrongKey    = "another gossip key"
	reasonKeyRequired = "a gossip key is needed"
	reasonNoKey       = "no gossip key here"
)

// MismatchError is the cause of a failed join when the configurations do not match: the remote
// member has another cluster label or another gossip key.
type MismatchError struct {
	Text             string // describes the mismatch
	Fix              string // how to correct the local configuration
	LocalKeyMissing  bool   // the local member has no key and the remote one has
	remoteKeyMissing bool
	labelDiffers     bool
}

func (m *MismatchError) Error() string { return m.Text + ": " + m.Fix }

// Brief returns the description of the mismatch without the fix.
func (m *MismatchError) Brief() string { return m.Text }

// KeyDiffers reports whether the mismatch is about the gossip key, rather than the label.
func (m *MismatchError) KeyDiffers() bool { return !m.labelDiffers }

// IsMisfit is a marker method. It identifies a MismatchError to packages that cannot import this
// one.
func (m *MismatchError) IsMisfit() {}

// joinError says why the exchange with addr has failed.
type joinError struct {
	addr netip.AddrPort
	err  error
}

func (e *joinError) Error() string { return fmt.Sprintf("join %s: %v", e.addr, e.err) }
func (e *joinError) Unwrap() error { return e.err }

// Dialled returns the address that could not be joined.
func (e *joinError) Dialled() string { return e.addr.String() }

const textNoLocalKey = "the cluster there is encrypted and this peer has no key"

func fixCopyKey() string { return "copy a member's key file and pass it with " + naming.KeyFile() }

// JoinAttempt records the dial and the answer of one attempt to join, to explain a failure. It is
// not safe for concurrent use.
type JoinAttempt struct {
	// Name identifies the attempt to the transport. Pass NAME/ADDR to memberlist.Join. No member
	// has such a name.
	Name string

	port  *Port
	trace *joinTrace
}

// NewJoinAttempt returns a new attempt to join. The caller must call Done after it.
func (p *Port) NewJoinAttempt() *JoinAttempt {
	a := &JoinAttempt{
		Name:  "join " + strconv.FormatUint(p.numJoins.Add(1), 10), // names of members have no space
		port:  p,
		trace: &joinTrace{},
	}
	p.traces.Store(a.Name, a.trace)
	return a
}

// Done removes the attempt's trace from the port.
func (a *JoinAttempt) Done() { a.port.traces.Delete(a.Name) }

// Explain turns err, memberlist's error for the failed exchange with addr, into one with
// a cause and a fix.
func (a *JoinAttempt) Explain(addr netip.AddrPort, err error) error {
	cfg := &a.port.cfg
	key := cfg.Keys.PrimaryFingerprint()
	err = explainJoin(addr, err, a.trace, cfg.Label, key)
	if m, ok := errors.AsType[*MismatchError](err); ok && m.KeyDiffers() {
		m.adviseOnLoopbackKeys(cfg.IsLoopbackKey != nil && cfg.IsLoopbackKey(key), addr.Addr().IsLoopback())
		return &joinError{addr, m}
	}
	return err
}

// adviseOnLoopbackKeys corrects m where either side may have a key that the agent has generated for
// its user, and of which that user knows nothing.
func (m *MismatchError) adviseOnLoopbackKeys(localGenerated, remoteOnLoopback bool) {
	switch {
	case localGenerated && m.remoteKeyMissing:
		*m = MismatchError{Text: "the cluster there is not encrypted", Fix: "pass --gossip-insecure, or give all members one key with " + naming.KeyFile()}
	case localGenerated:
		*m = MismatchError{Text: textNoLocalKey + " file", Fix: fixCopyKey(), LocalKeyMissing: true}
		if remoteOnLoopback {
			m.Fix += "; agents of different users need one too"
		}
	case m.LocalKeyMissing && remoteOnLoopback:
		m.Fix += "; if that agent has none, start it with --gossip-insecure"
	}
}

// joinTrace records the dial and the answer of one attempt to join. memberlist passes the name
// before the '/' of an address to the transport, which finds the trace by it.
type joinTrace struct {
	mu          sync.Mutex
	dialErr     error
	dialDone    bool   // the dial has ended, with dialErr
	answerStart []byte // the beginning of the answer, at most tracedBytes
	answerSize  int    // length of the answer in bytes
	readErr     error
	readDone    bool   // reading the answer has ended, with readErr
	userState   []byte // the beginning of the application's data in the answer
}

// tracedBytes is how many bytes a joinTrace keeps of the answer, and of its user state.
const tracedBytes = 256

// recordDial records the result of the dial. t may be nil.
func (t *joinTrace) recordDial(err error) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.dialDone = true
	t.dialErr = err
}

// recordState records the start of the user state in message, the complete answer.
func (t *joinTrace) recordState(message []byte) {
	state := userState(message)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.userState = append([]byte(nil), state[:min(len(state), tracedBytes)]...)
}

// RemoteState returns the first 256 bytes of the user state, the application's data in the remote
// member's answer. It returns nil if there was no answer.
func (a *JoinAttempt) RemoteState() []byte {
	a.trace.mu.Lock()
	defer a.trace.mu.Unlock()
	return a.trace.userState
}

// recordAnswer records the start and the length of the answer, and the error of reading it.
func (t *joinTrace) recordAnswer(in *messageReader, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.readDone = true
	t.readErr = err
	if len(in.chunks) > 0 {
		t.answerStart = append([]byte(nil), in.chunks[0][:min(in.size, tracedBytes)]...)
	}
	t.answerSize = in.size
}

// explainJoin turns err, the error of a failed exchange with addr, into one with a cause and a fix.
// key is the fingerprint of the local primary key, "" if there is none.
func explainJoin(addr netip.AddrPort, err error, t *joinTrace, label, key string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	errorf := func(format string, args ...any) error {
		return &joinError{addr, fmt.Errorf(format, args...)}
	}
	switch {
	case !t.dialDone:
	case t.dialErr != nil:
		return errorf("%w", explainDial(t.dialErr))
	case !t.readDone: // the stream broke during the request
		return errorf("the connection broke while sending: %s", causeAfterAddress(err))
	case len(t.answerStart) == 0:
		return errorf("%w", explainNoAnswer(t.readErr))
	case t.answerStart[0] == msgEncrypted && key == "", t.refusedWith(reasonKeyRequired) && key == "":
		return errorf("%w", &MismatchError{Text: textNoLocalKey, Fix: fixCopyKey(), LocalKeyMissing: true})
	case t.refusedWith(reasonKeyRequired):
		return errorf("the member there already requires encryption, and this one still sends plain text for members without the key: see `peer keyring list`")
	case errors.Is(t.readErr, errWrongKey), t.refusedWith(reasonWrongKey):
		return errorf("%w", &MismatchError{Text: "the cluster there uses another gossip key" + fingerprintRemark(key), Fix: fixCopyKey()})
	case t.refusedWith(reasonWrongLabel):
		return errorf("%w", &MismatchError{
			Text:         fmt.Sprintf("the cluster there has a label other than %q", label),
			Fix:          "set " + naming.Choose("Config.Label (agent: Cluster)", "--cluster") + " to the label that its members use",
			labelDiffers: true,
		})
	case t.refusedWith(reasonNoKey), errors.Is(t.readErr, errNotEncrypted):
		return errorf("%w", &MismatchError{
			Text: "the cluster there is not encrypted and this peer has a key" + fingerprintRemark(key),
			Fix:  "give its members this peer's key file, or start this peer without " + naming.Choose("Config.Keys and ", "") + naming.KeyFile(),

			remoteKeyMissing: true,
		})
	case t.answerStart[0] == msgError:
		return errorf("refused by the peer there: %s", text.Safe(errorText(t.answerStart)))
	case !isAnswerType(t.answerStart[0]):
		return errorf("that is not a gossip port, it answered %.20q: give the HOST:PORT of a member's %s", text.Safe(string(t.answerStart)), naming.Bind())
	case t.readErr != nil && !errors.Is(t.readErr, errMalformed):
		return errorf("the answer broke off after %d bytes: %w", t.answerSize, t.readErr)
	}
	return errorf("%s", causeAfterAddress(err))
}

// refusedWith reports whether the answer is an error message with the text why. The caller holds
// t.mu.
func (t *joinTrace) refusedWith(why string) bool {
	return len(t.answerStart) > 0 && t.answerStart[0] == msgError && errorText(t.answerStart) == why
}

// fingerprintRemark returns a remark on the local key's fingerprint for an error message.
func fingerprintRemark(key string) string {
	if key == "" {
		return ""
	}
	return " (the local key has fingerprint " + key + ")"
}

// ErrRefused is the cause of a failed join if the connection was refused.
var ErrRefused error = &text.Explained{What: "connection refused", Why: "no agent listens there, or a firewall refuses"}

// explainDial turns the error of a dial into a cause and a fix.
func explainDial(err error) error {
	var ne net.Error
	switch {
	case neterr.Refused(err):
		return ErrRefused
	case neterr.Unreachable(err):
		return fmt.Errorf("no route to it: that host is down, its firewall rejects this port, or the address or this host's network is wrong: %w", err)
	case errors.As(err, &ne) && ne.Timeout():
		return &text.Explained{What: "no answer", Why: "the host is down, or a firewall drops TCP to this port"}
	}
	return err
}

// explainNoAnswer explains why a connected stream returned no answer.
func explainNoAnswer(err error) error {
	var ne net.Error
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded), errors.As(err, &ne) && ne.Timeout():
		return &text.Explained{What: "connected, but nothing came back", Why: "the process there is stopped or stuck, or that is not a gossip port"}
	case errors.Is(err, io.EOF), neterr.Reset(err):
		return &text.Explained{
			What: "connected, but the connection was closed without a response",
			Why:  "the member there is stopping or overloaded, or that is not a gossip port",
		}
	}
	return fmt.Errorf("connected, and nothing came back: %w", err)
}

// isAnswerType reports whether b can be the first byte of an answer from memberlist.
func isAnswerType(b byte) bool {
	switch b {
	case msgPushPull, msgError, msgEncrypted, msgCompress, msgLabel:
		return true
	}
	return false
}

// causeAfterAddress returns the part of memberlist's error that follows the address.
func causeAfterAddress(err error) string {
	line := strings.Join(strings.Fields(err.Error()), " ")
	if _, cause, ok := strings.Cut(line, "failed to join "); ok {
		if _, rest, ok := strings.Cut(cause, ": "); ok {
			line = rest
		}
	}
	return text.Safe(line)
}

// errorMessage encodes memberlist's error message: the type byte and the MessagePack map {"Error":
// why}. why has at most 31 bytes.
func errorMessage(why string) []byte {
	b := []byte{msgError, 0x81, 0xa5}
	b = append(b, "Error"...)
	b = append(b, 0xa0|byte(len(why)&0x1f))
	return append(b, why...)
}

// errorText returns the text of the error message b, or "" if b is not an error message.
func errorText(b []byte) string {
	in := &messageReader{buffered: b}
	if kind, err := in.readByte(); err != nil || kind != msgError {
		return ""
	}
	why := ""
	_ = in.readFields(func(key, v msgpackValue) {
		if in.text(key) == "Error" && v.kind == msgpackBytes {
			why = in.text(v)
		}
	})
	return why
}
