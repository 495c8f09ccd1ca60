package port

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/go-hclog"
)

const (
	warnEvery     = time.Minute // minimum time between warnings of one source address or kind
	maxLogSources = 64          // source addresses tracked at a time; all others share one limit
	maxLogKinds   = 64          // kinds of lines (by their prefix) tracked at a time
	maxLogLine    = 512         // longer lines are truncated to this many bytes
)

// memberlistRule sets the log level of the memberlist lines that start with prefix. memberlist
// reports normal operation as warnings, and logs an error for each bad packet from any sender.
type memberlistRule struct {
	prefix string
	level  hclog.Level
	// message replaces a line that unauthenticated senders can cause, and the line itself is logged
	// under the key err. If message is empty, the line is logged as it is.
	message string
}

const (
	logWrongKey        = "gossip dropped: sent without this cluster's key; give all members the same key file"
	logNoKey           = "gossip dropped: it is encrypted and this peer has no key; give it the cluster's key file"
	logWrongLabel      = "gossip dropped: it belongs to a cluster with another label"
	logMalformed       = "gossip dropped: malformed"
	logBadAnnouncement = "gossip dropped: invalid or conflicting announcement of a member"
	logOverloaded      = "gossip dropped: messages are arriving faster than this member can handle them"
)

// memberlistRules are tried in order, and the first match applies. A line that matches no rule
// keeps its level, except that an error becomes a warning.
var memberlistRules = []memberlistRule{
	// Written for each stream or each tick.
	{"Stream connection", hclog.Trace, ""},
	{"Initiating push/pull", hclog.Trace, ""},
	{"configured Transport is not", hclog.Trace, ""},
	{"Binding to public address without encryption", hclog.Trace, ""}, // memberlist is unaware that Port encrypts

	// Normal failure detection. Package cluster itself logs the members that fail.
	{"Refuting ", hclog.Debug, ""},
	{"Failed UDP ping", hclog.Debug, ""},
	{"Failed fallback TCP ping", hclog.Debug, ""},
	{"Got ping for unexpected node", hclog.Debug, ""},
	{"Suspect ", hclog.Debug, ""},
	{"Marking ", hclog.Debug, ""},
	{"Updating address for", hclog.Debug, ""},
	{"failed to join", hclog.Debug, ""}, // the caller of Join logs the failure
	{"Push/Pull with", hclog.Debug, ""},
	{"Leave but we're not in", hclog.Debug, ""},
	{"Err: Could not set the deadline", hclog.Debug, ""}, // the connection is closed already
	{"Using dynamic bind port", hclog.Debug, ""},
	{"Got bind error", hclog.Debug, ""},

	// A stream that ended early, because its peer died or was too slow.
	{"failed to receive: read ", hclog.Debug, ""},
	{"failed to receive: EOF", hclog.Debug, ""},
	{"failed to receive: unexpected EOF", hclog.Debug, ""},
	{"failed to receive: i/o timeout", hclog.Debug, ""},
	{"Failed to read remote state: read ", hclog.Debug, ""},
	{"Failed to read remote state: i/o timeout", hclog.Debug, ""},
	{"Failed to push local state", hclog.Debug, ""},
	{"Failed to send error", hclog.Debug, ""},

	// Sent without this cluster's key.
	{"Decrypt packet failed", hclog.Warn, logWrongKey},
	{"failed to receive: no installed keys", hclog.Warn, logWrongKey},
	{"failed to receive: encryption is configured but", hclog.Warn, logWrongKey},
	{"failed to receive: remote state is encrypted", hclog.Warn, logNoKey},
	{"failed to receive: unsupported encryption", hclog.Warn, logWrongKey},
	{"failed to receive: payload is too small", hclog.Warn, logWrongKey},
	{"failed to receive: cannot decrypt", hclog.Warn, logWrongKey},

	// Sent by another cluster.
	{"discarding stream with unacceptable label", hclog.Warn, logWrongLabel},
	{"discarding packet with unacceptable label", hclog.Warn, logWrongLabel},
	{"unexpected double stream label", hclog.Warn, logWrongLabel},
	{"unexpected double packet label", hclog.Warn, logWrongLabel},

	// Malformed or refused.
	{"failed to receive and remove the stream label", hclog.Warn, logMalformed},
	{"failed to receive", hclog.Warn, logMalformed},
	{"cannot decode label", hclog.Warn, logMalformed},
	{"label header cannot be empty", hclog.Warn, logMalformed},
	{"missing message type", hclog.Warn, logMalformed},
	{"msg type (", hclog.Warn, logMalformed},
	{"Message type (", hclog.Warn, logMalformed},
	{"Received invalid msgType", hclog.Warn, logMalformed},
	{"Failed to decode", hclog.Warn, logMalformed},
	{"Failed to decompress", hclog.Warn, logMalformed},
	{"Failed to receive user message", hclog.Warn, logMalformed},
	{"Failed to read remote state", hclog.Warn, logMalformed},
	{"Failed push/pull merge", hclog.Warn, logMalformed},
	{"Got invalid checksum", hclog.Warn, logMalformed},
	{"UDP packet too short", hclog.Warn, logMalformed},
	{"Compound request had", hclog.Warn, logMalformed},
	{"Ignoring an alive message", hclog.Warn, logBadAnnouncement},
	{"ignoring alive message", hclog.Warn, logBadAnnouncement},
	{"Rejected ", hclog.Warn, logBadAnnouncement},
	{"Conflicting address", hclog.Warn, logBadAnnouncement},
	{"Too many pending push/pull", hclog.Warn, logOverloaded},
	{"handler queue full", hclog.Warn, logOverloaded},
	{"Remote node state size", hclog.Warn, logOverloaded},

	// This host cannot send. Written for each tick and peer.
	{"Failed to send UDP", hclog.Warn, "gossip cannot be sent: check this host's network and firewall"},
	{"Failed to send gossip", hclog.Warn, "gossip cannot be sent: check this host's network and firewall"},
	{"Failed to send", hclog.Warn, "gossip answer cannot be sent: check this host's network and firewall"},
	{"Failed to forward ack", hclog.Warn, "gossip answer cannot be sent: check this host's network and firewall"},
	{"Was able to connect to", hclog.Warn, "gossip over UDP fails while TCP works: open UDP on the gossip port in both directions"},
}

// newMemberlistWriter returns the writer behind memberlist.Config.Logger. It forwards each line to
// log, at the level that memberlistRules assigns. Warnings that unauthenticated senders can cause
// are limited to one a minute for each source address, with a count of the suppressed ones, and
// their text cannot forge a log line. Suppressed lines are logged at trace level. now is the clock
// of the rate limit; it must be safe for concurrent use.
func newMemberlistWriter(log hclog.Logger, now func() time.Time) *memberlistWriter {
	return &memberlistWriter{
		log:     log,
		now:     now,
		sources: logLimiter[netip.Addr]{maxKeys: maxLogSources},
		kinds:   logLimiter[string]{maxKeys: maxLogKinds},
	}
}

// memberlistWriter forwards memberlist's log to an hclog.Logger. Each Write is one line.
type memberlistWriter struct {
	log hclog.Logger
	now func() time.Time

	mu      sync.Mutex
	sources logLimiter[netip.Addr] // limits lines with a source address
	kinds   logLimiter[string]     // limits the other lines, by memberlistLine.kind
}

// Write logs the one line in p. It never fails.
func (w *memberlistWriter) Write(p []byte) (int, error) {
	w.write(parseMemberlistLine(p))
	return len(p), nil
}

// logRefused logs why the port has dropped a datagram or a stream.
func (w *memberlistWriter) logRefused(from netip.AddrPort, err error) {
	line := memberlistLine{level: hclog.Warn, message: logMalformed, err: sanitize([]byte(err.Error())), from: from}
	_, isNetError := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, errWrongKey), errors.Is(err, errNotEncrypted):
		line.message = logWrongKey
	case errors.Is(err, errNoKey):
		line.message = logNoKey
	case isNetError, errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF): // its sender died, or was too slow
		line.level = hclog.Debug
		line.message = "gossip stream ended early"
	}
	w.write(line)
}

// write logs line. Warnings and errors are rate limited, by source address if the line has one and
// otherwise by kind.
func (w *memberlistWriter) write(line memberlistLine) {
	if line.level < hclog.Warn {
		w.log.Log(line.level, line.message, line.args(0)...)
		return
	}
	now := w.now()
	w.mu.Lock()
	var show, overflowed bool
	var suppressed int
	if line.from.IsValid() {
		show, overflowed, suppressed = w.sources.allow(sourceOf(line.from.Addr()), now)
	} else {
		show, overflowed, suppressed = w.kinds.allow(line.kind, now)
	}
	w.mu.Unlock()

	switch {
	case !show:
		w.log.Trace(line.message, line.args(0)...)
	case overflowed:
		w.log.Warn("gossip warnings from too many sources; further sources are only counted", append(line.args(suppressed), "last", line.message)...)
	default:
		w.log.Warn(line.message, line.args(suppressed)...)
	}
}

// memberlistLine is a parsed line of memberlist's log.
type memberlistLine struct {
	level   hclog.Level
	message string
	kind    string // rate-limit key: the prefix of the matching rule, or else the line's beginning
	err     string
	from    netip.AddrPort
}

// args returns the keys and values to log with l.
func (l memberlistLine) args(suppressed int) []any {
	args := make([]any, 0, 8)
	if l.from.IsValid() {
		args = append(args, "addr", l.from.String())
	}
	if l.err != "" {
		args = append(args, "err", l.err)
	}
	if suppressed > 0 {
		args = append(args, "suppressed", suppressed)
	}
	return args
}

// parseMemberlistLine parses "[LEVEL] memberlist: text from=ADDR", of which everything
// but text may be missing.
func parseMemberlistLine(p []byte) memberlistLine {
	text, level := cutLevel(sanitize(p))
	text = strings.TrimSpace(strings.TrimPrefix(text, "memberlist:"))
	var from netip.AddrPort
	text, from = cutFrom(text)
	if text == "" {
		text = "memberlist said nothing"
	}
	if len(text) > maxLogLine {
		n := maxLogLine
		for n > 0 && !utf8.RuneStart(text[n]) {
			n--
		}
		text = text[:n] + "…"
	}

	for _, r := range memberlistRules {
		if !strings.HasPrefix(text, r.prefix) {
			continue
		}
		if strings.HasPrefix(text, "Failed to ") && strings.HasSuffix(text, net.ErrClosed.Error()) {
			return memberlistLine{level: hclog.Debug, message: text} // the local port is shutting down
		}
		l := memberlistLine{level: r.level, message: text, kind: r.prefix, from: from}
		if r.message != "" {
			l.message = r.message
			l.err = text
		}
		return l
	}
	kind, _, _ := strings.Cut(text, ":")
	return memberlistLine{level: level, message: text, kind: kind[:min(len(kind), 64)], from: from}
}

// cutLevel splits s into the text and the level before it, Info if there is none.
func cutLevel(s string) (string, hclog.Level) {
	if !strings.HasPrefix(s, "[") {
		return s, hclog.Info
	}
	name, text, ok := strings.Cut(s[1:], "]")
	if !ok {
		return s, hclog.Info
	}
	level := hclog.Info
	switch name {
	case "TRACE":
		level = hclog.Trace
	case "DEBUG":
		level = hclog.Debug
	case "INFO":
	case "WARN":
		level = hclog.Warn
	case "ERR", "ERROR":
		level = hclog.Error
	default:
		return s, hclog.Info
	}
	return strings.TrimSpace(text), level
}

// cutFrom splits s into the text and the source address at its end, where memberlist writes it.
// Elsewhere in the line "from=" may be part of untrusted input.
func cutFrom(s string) (string, netip.AddrPort) {
	rest := strings.TrimSuffix(s, " (packet handler)")
	i := strings.LastIndex(rest, "from=")
	insideWord := i > 0 && rest[i-1] != ' '
	if i < 0 || insideWord {
		return s, netip.AddrPort{}
	}
	addr := rest[i+len("from="):]
	if addr != "<unknown address>" && strings.Contains(addr, " ") {
		return s, netip.AddrPort{}
	}
	text := strings.TrimRight(rest[:i], " :")
	ap, err := netip.ParseAddrPort(addr)
	if err != nil {
		return text, netip.AddrPort{}
	}
	return text, netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port())
}

// sanitize returns p as one printable line of bounded length, because the names and errors in it
// may come from unauthenticated senders.
func sanitize(p []byte) string {
	const maxLen = 4 * maxLogLine // the middle is cut, to keep the source address at the end
	s := strings.TrimSpace(string(p))
	if len(s) > maxLen {
		s = s[:maxLen/2] + "…" + s[len(s)-maxLen/2:]
	}
	return strings.Map(func(r rune) rune {
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, s)
}

// sourceOf returns the address under which a sender is rate limited: an IPv4 address itself, or the
// /64 network of an IPv6 address, because a host can use any address in that network.
func sourceOf(a netip.Addr) netip.Addr {
	a = a.Unmap().WithZone("")
	if a.Is6() {
		if p, err := a.Prefix(64); err == nil {
			return p.Addr()
		}
	}
	return a
}

// logLimiter allows one line a minute for each key. It tracks at most maxKeys keys; all others
// share the overflow window.
type logLimiter[K comparable] struct {
	maxKeys  int
	windows  map[K]*logWindow
	overflow logWindow
}

// logWindow is the rate-limit state of one key.
type logWindow struct {
	since      time.Time // when the last line was shown
	suppressed int       // number of lines suppressed since then
}

// allow reports whether a line with key k may be shown now, whether k shares the overflow window
// because too many keys are tracked, and how many lines were suppressed since the last one shown.
func (l *logLimiter[K]) allow(k K, now time.Time) (show, overflowed bool, suppressed int) {
	if w := l.windows[k]; w != nil {
		show, suppressed = w.allow(now)
		return show, false, suppressed
	}
	if len(l.windows) >= l.maxKeys {
		for k, w := range l.windows {
			if !w.active(now) {
				l.overflow.suppressed += w.suppressed
				delete(l.windows, k)
			}
		}
	}
	if len(l.windows) >= l.maxKeys {
		show, suppressed = l.overflow.allow(now)
		return show, true, suppressed
	}
	if l.windows == nil {
		l.windows = make(map[K]*logWindow)
	}
	l.windows[k] = &logWindow{since: now}
	return true, false, 0
}

// active reports whether a line was shown in the minute before now. It is false if the clock was
// set back; otherwise nothing would be shown until the clock catches up.
func (w *logWindow) active(now time.Time) bool {
	age := now.Sub(w.since)
	return age >= 0 && age < warnEvery
}

// allow reports whether a line may be shown now, and if so how many were suppressed before it.
func (w *logWindow) allow(now time.Time) (show bool, suppressed int) {
	if w.active(now) {
		w.suppressed++
		return false, 0
	}
	suppressed = w.suppressed
	*w = logWindow{since: now}
	return true, suppressed
}
