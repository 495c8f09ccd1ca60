package testenv

import (
	"log"
	"strings"
)

// DefaultLog returns what f writes to the default loggers of log and slog. The calling test must
// not be parallel.
func DefaultLog(f func()) string {
	var out strings.Builder
	func() {
		defer log.SetOutput(log.Writer())
		log.SetOutput(&out)
		f()
	}()
	return out.String()
}
