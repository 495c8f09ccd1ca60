package agent

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/logs"
)

// logLevels manages the logger's level: the configured one, or an override that an
// operator has set at run time, possibly for a limited time.
type logLevels struct {
	logger hclog.Logger

	mu         sync.Mutex
	configured hclog.Level // restored when the override ends
	resetTimer *time.Timer // ends a temporary override; nil if there is none
	overridden bool        // the logger's level is an override
}

// setConfigured sets the configured level, and reports whether that ended an override. An
// override without a time limit always ends. One with a time limit ends only if the configured
// level has changed.
func (l *logLevels) setConfigured(level string) (ended bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	previous := l.configured
	l.configured = hclog.LevelFromString(level)
	if l.resetTimer != nil && l.configured == previous {
		return false
	}
	l.stopResetTimer()
	ended = l.overridden && l.logger.GetLevel() != l.configured
	l.restore()
	return ended
}

// restore ends the override and applies the configured level. The caller holds l.mu.
func (l *logLevels) restore() {
	l.overridden = false
	l.logger.SetLevel(l.configured)
}

// currentLevel returns the current level, and whether it is an override.
func (l *logLevels) currentLevel() (level string, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.logger.GetLevel().String(), l.overridden
}

// setOverride overrides the configured level, for the duration d if d is not zero.
func (l *logLevels) setOverride(level hclog.Level, d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopResetTimer()
	l.overridden = true
	l.logger.SetLevel(level)
	if d == 0 {
		return
	}
	var t *time.Timer
	t = time.AfterFunc(d, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.resetTimer == t {
			l.resetTimer = nil
			l.restore()
		}
	})
	l.resetTimer = t
}

// stopResetTimer cancels the timer of a temporary override. The caller holds l.mu.
func (l *logLevels) stopResetTimer() {
	if l.resetTimer != nil {
		l.resetTimer.Stop()
		l.resetTimer = nil
	}
}

// endTemporaryOverride ends a temporary override early.
func (l *logLevels) endTemporaryOverride() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.resetTimer != nil {
		l.stopResetTimer()
		l.restore()
	}
}

// logging holds the level and the newest lines of an agent's log.
type logging struct {
	logLevels
	lines *logs.Ring // ring buffer of the newest lines
}

func newLogging(logger hclog.Logger, now func() time.Time) *logging {
	return &logging{logLevels{logger: logger, configured: logger.GetLevel()}, logs.New(now, logger.GetLevel)}
}

// start begins to buffer the newest lines, if the logger supports sinks.
func (lg *logging) start() {
	if l, ok := lg.logger.(hclog.InterceptLogger); ok {
		l.RegisterSink(lg.lines)
	}
}

// stop removes the sink and ends a temporary override, because the logger may outlive
// the agent.
func (lg *logging) stop() {
	lg.endTemporaryOverride()
	if l, ok := lg.logger.(hclog.InterceptLogger); ok {
		l.DeregisterSink(lg.lines)
	}
}

// SetLogLevel overrides the log level for l.ForMS milliseconds or, if that is 0, until a reload or
// restart.
func (lg *logging) SetLogLevel(l api.LogLevel) (api.LogLevel, error) {
	level := hclog.LevelFromString(string(l.Level))
	lg.logLevels.setOverride(level, time.Duration(l.ForMS)*time.Millisecond)
	l.Level = api.Level(level.String())
	lg.logger.Info("log level changed", "level", l.Level, "for", time.Duration(l.ForMS)*time.Millisecond)
	return l, nil
}

// Logs returns the log lines after sequence number since, and the sequence number of the newest.
// Lines are buffered only if the agent's logger is an hclog.InterceptLogger.
func (lg *logging) Logs(since uint64) ([]api.LogLine, uint64) { return lg.lines.After(since) }

// LogsChanged blocks while index is the sequence number of the newest line. It returns ctx's
// error if ctx is done first.
func (lg *logging) LogsChanged(ctx context.Context, index uint64) error {
	return lg.lines.Wait(ctx, index)
}
