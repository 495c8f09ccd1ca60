package agent

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/logs"
)

// logLevels is what is logged: what the settings say, or for a while what somebody asked
// for.
type logLevels struct {
	logger hclog.Logger

	mu         sync.Mutex
	configured hclog.Level // comes back when the while is over
	resetTimer *time.Timer // nil when there is none
	overridden bool        // the level in force is one that somebody asked for
}

// setConfigured sets the configured level, and reports whether that ended one that somebody had
// asked for. A temporary level ends only if the configured one has changed.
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

// restore puts the level of the settings in force. The caller holds l.mu.
func (l *logLevels) restore() {
	l.overridden = false
	l.logger.SetLevel(l.configured)
}

// override returns the level that somebody asked for, if it is in force.
func (l *logLevels) override() (level string, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.logger.GetLevel().String(), l.overridden
}

// setOverride has another level in force, for a while if d is not zero.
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

// stopResetTimer forgets the while. The caller holds l.mu.
func (l *logLevels) stopResetTimer() {
	if l.resetTimer != nil {
		l.resetTimer.Stop()
		l.resetTimer = nil
	}
}

// close ends a while early.
func (l *logLevels) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.resetTimer != nil {
		l.stopResetTimer()
		l.restore()
	}
}

// logging has the level and the newest lines of an agent's log.
type logging struct {
	logLevels
	lines *logs.Ring
}

func newLogging(logger hclog.Logger, now func() time.Time) *logging {
	return &logging{logLevels{logger: logger, configured: logger.GetLevel()}, logs.New(now, logger.GetLevel)}
}

// start begins to keep the newest lines, if the logger passes them on.
func (g *logging) start() {
	if l, ok := g.logger.(hclog.InterceptLogger); ok {
		l.RegisterSink(g.lines)
	}
}

// stop undoes start, and a temporary level: the logger may outlive the agent.
func (g *logging) stop() {
	g.close()
	if l, ok := g.logger.(hclog.InterceptLogger); ok {
		l.DeregisterSink(g.lines)
	}
}

// SetLogLevel changes what the agent logs: for a while, or until a reload or restart.
func (g *logging) SetLogLevel(l api.LogLevel) (api.LogLevel, error) {
	level := hclog.LevelFromString(string(l.Level))
	g.logLevels.setOverride(level, time.Duration(l.ForMS)*time.Millisecond)
	l.Level = api.Level(level.String())
	g.logger.Info("log level is changed", "level", l.Level, "for", time.Duration(l.ForMS)*time.Millisecond)
	return l, nil
}

// Logs returns the lines of the log behind the one numbered since, and the number of
// the newest. There are some when Seams.Logger is an hclog.InterceptLogger.
func (g *logging) Logs(since uint64) ([]api.LogLine, uint64) { return g.lines.After(since) }

// LogsChanged returns when the newest line is not the one numbered index, or with
// ctx's error.
func (g *logging) LogsChanged(ctx context.Context, index uint64) error {
	return g.lines.Wait(ctx, index)
}
