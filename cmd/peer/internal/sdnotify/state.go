package sdnotify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/output"
)

// standbyAfter is how long an idle candidate waits before it assumes that it is a standby, and
// reports the unit as ready. Nothing else tells a candidate that it will get no shard.
const standbyAfter = time.Second

// answerTimeout replaces standbyAfter if the leader's child process (COMMAND) reports readiness.
// Such a candidate is told when it must wait, so silence means that it may still win, which takes
// seconds on a busy host. The timeout lets the unit start while Redis or the agent hangs.
const answerTimeout = 10 * time.Second

// startupGrace is how long this process pings the watchdog for a COMMAND that has not yet sent
// READY=1 or WATCHDOG=1. systemd arms the watchdog once a unit is ready. A standby's unit is ready
// already, so without these pings the watchdog could fire while a new leader's COMMAND is still
// starting. The value is systemd's default TimeoutStartSec.
const startupGrace = 90 * time.Second

// maxStatus keeps a message below the 4096 bytes that systemd accepts.
const maxStatus = 2048

// A command is a running COMMAND.
type command struct {
	lock     string
	fence    uint64
	stopping bool // COMMAND is shutting down, and need not ping the watchdog any more
}

// state decides which notifications systemd gets, and when. It does no I/O.
type state struct {
	Config
	watchdog time.Duration // WatchdogSec, or 0 without a watchdog

	running       []*command
	idleSince     time.Time // when the last COMMAND ended, or this state was created
	startingUntil time.Time // the end of startupGrace
	holder        string    // the holder of the lock for which a standby waits
	note          string    // why a standby waits, or the status of a leader's COMMAND

	ready   bool
	pingDue bool

	sentReady  bool
	sentStatus string
	lastPing   time.Time
}

func newState(cfg Config, watchdog time.Duration, now time.Time) *state {
	return &state{Config: cfg, watchdog: watchdog, idleSince: now}
}

// parseMicroseconds parses a value such as WATCHDOG_USEC. It returns 0 for "infinity" and for invalid
// values.
func parseMicroseconds(s string) time.Duration {
	d, err := time.ParseDuration(s + "us")
	if err != nil {
		return 0
	}
	return max(d, 0)
}

// setWaiting records the lock's holder and a note for a standby's status, and marks the unit as
// ready. It does nothing while a COMMAND runs.
func (s *state) setWaiting(holder, note string) {
	if len(s.running) > 0 {
		return
	}
	s.holder = holder
	s.note = note
	s.ready = true
}

func (s *state) start(c *command, now time.Time) {
	s.ready = s.ready || s.ReadyAtStart
	if len(s.running) == 0 {
		s.holder = ""
		s.note = ""
		s.pingDue = true // COMMAND gets the whole WatchdogSec
		if s.ready {
			s.startingUntil = now.Add(startupGrace)
		}
	}
	s.running = append(s.running, c)
}

func (s *state) end(c *command, now time.Time) {
	s.running = slices.DeleteFunc(s.running, func(other *command) bool { return other == c })
	if len(s.running) == 0 {
		s.note = ""
		s.idleSince = now
	}
}

// handleMessage applies a COMMAND's notification. It returns the lines to forward unchanged.
func (s *state) handleMessage(message string) (passThrough string) {
	isSoleLeader := s.Shards == 0 && len(s.running) > 0
	var lines []string
	for line := range strings.SplitSeq(message, "\n") {
		key, value, _ := strings.Cut(line, "=")
		switch {
		case line == "READY=1":
			s.ready = true
			s.sentReady = false // resend READY=1: COMMAND may reload without RELOADING=1
			s.startingUntil = time.Time{}
		case line == "WATCHDOG=1":
			s.pingDue = true
			s.startingUntil = time.Time{}
		case key == "WATCHDOG_USEC":
			s.watchdog = parseMicroseconds(value)
			lines = append(lines, line)
		case key == "STATUS" && isSoleLeader:
			s.note = value
		case key == "RELOADING" && isSoleLeader:
			s.ready = false
			s.sentReady = false
			lines = append(lines, line)
		case key == "STOPPING" && isSoleLeader:
			// Not passed on: systemd would end the unit, which may go on as a standby.
			s.running[0].stopping = true
		case key == "STATUS", key == "RELOADING", key == "STOPPING":
			// A single shard must not set the state of the whole unit.
		case strings.HasPrefix(key, "MAINPID"), key == "NOTIFYACCESS", line == "":
			// Dropped: this process must remain the unit's main process, and be allowed to notify.
		default:
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "\n")
}

// sendDue calls send with the notifications that are due, if any. If send fails, they stay due.
func (s *state) sendDue(now time.Time, send func(message string) error) error {
	if len(s.running) == 0 && !now.Before(s.standbyAt()) {
		s.ready = true
	}
	var lines []string
	if s.ready && !s.sentReady {
		lines = append(lines, "READY=1")
	}
	status := s.status()
	if status != s.sentStatus {
		lines = append(lines, "STATUS="+status)
	}
	ownPing := s.ownsWatchdog(now) && now.Sub(s.lastPing) >= s.pingInterval()
	shouldPing := s.watchdog > 0 && (s.pingDue || ownPing)
	if shouldPing {
		lines = append(lines, "WATCHDOG=1")
	}
	if len(lines) == 0 {
		return nil
	}
	if err := send(strings.Join(lines, "\n") + "\n"); err != nil {
		return err
	}
	s.sentReady = s.ready
	s.sentStatus = status
	if shouldPing {
		s.pingDue = false
		s.lastPing = now
	}
	return nil
}

// nextDelay returns the time from a successful sendDue until the next one is needed, unless the state
// changes before.
func (s *state) nextDelay(now time.Time) time.Duration {
	pause := time.Hour
	if len(s.running) == 0 && !s.ready {
		pause = s.standbyAt().Sub(now)
	}
	if s.watchdog > 0 && s.ownsWatchdog(now) {
		pause = min(pause, s.lastPing.Add(s.pingInterval()).Sub(now))
	}
	return pause
}

// standbyAt returns when an idle candidate counts as a standby without having been told so.
func (s *state) standbyAt() time.Time {
	if s.Shards == 0 && !s.ReadyAtStart {
		return s.idleSince.Add(answerTimeout)
	}
	return s.idleSince.Add(standbyAfter)
}

// pingInterval returns the time between two watchdog pings. It is short enough that the unit
// survives a stall of three quarters of WatchdogSec.
func (s *state) pingInterval() time.Duration { return max(s.watchdog/4, time.Millisecond) }

// ownsWatchdog reports whether this process, rather than COMMAND, must ping the watchdog.
func (s *state) ownsWatchdog(now time.Time) bool {
	commandActive := slices.ContainsFunc(s.running, func(c *command) bool { return !c.stopping })
	return !commandActive || now.Before(s.startingUntil)
}

// status returns the line for `systemctl status`.
func (s *state) status() string {
	var text string
	switch {
	case len(s.running) > 0 && s.Shards > 0:
		text = fmt.Sprintf("runs %d of %d shards of %s: %s", len(s.running), s.Shards, s.Election, s.shardList())
	case len(s.running) > 0:
		text = fmt.Sprintf("leads %s, fence %d", s.Election, s.running[0].fence)
	case s.Shards > 0:
		text = fmt.Sprintf("runs none of %d shards of %s", s.Shards, s.Election)
	case s.holder != "":
		text = fmt.Sprintf("standby for %s: %s leads", s.Election, s.holder)
	default:
		text = "standby for " + s.Election
	}
	if s.note != "" {
		text += "; " + s.note
	}
	// Part of the text comes from other hosts, and a newline would inject another variable.
	text = output.Cell(text)
	return strings.ToValidUTF8(text[:min(len(text), maxStatus)], "")
}

// shardList returns the numbers of the shards that run, in order.
func (s *state) shardList() string {
	var shards []string
	for _, c := range s.running {
		shards = append(shards, strings.TrimPrefix(c.lock, s.Election+"/"))
	}
	slices.SortFunc(shards, func(a, b string) int { return cmp.Or(len(a)-len(b), cmp.Compare(a, b)) })
	return strings.Join(shards, " ")
}
