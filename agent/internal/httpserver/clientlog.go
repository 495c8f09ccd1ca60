package httpserver

import (
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	clientLogWindow = 5 * time.Minute
	clientLogLines  = 50 // per window; enough for every service of a host to be named once
)

// A ClientLog logs warnings that clients cause, and keeps a retry loop from flooding the log. In
// each window it writes a limited number of lines, and none of them twice. The zero value is ready
// to use.
type ClientLog struct {
	mu        sync.Mutex
	windowEnd time.Time
	logged    map[string]bool
}

// Warn writes a warning to logger, unless it is suppressed. The caller must bound the size of args.
func (l *ClientLog) Warn(logger hclog.Logger, msg string, args ...any) {
	admitted, last := l.admit(fmt.Sprintf("%s%q", msg, args))
	if admitted {
		logger.Warn(msg, args...)
	}
	if last {
		logger.Warn("too many warnings about client requests; suppressing further ones", "for_up_to", clientLogWindow)
	}
}

// admit reports whether line may be logged, and whether it is the last one of this window.
func (l *ClientLog) admit(line string) (admitted, last bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); !now.Before(l.windowEnd) {
		l.windowEnd = now.Add(clientLogWindow)
		l.logged = map[string]bool{}
	}
	if l.logged[line] || len(l.logged) == clientLogLines {
		return false, false
	}
	l.logged[line] = true
	return true, len(l.logged) == clientLogLines
}
