package cron

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/base/retry"
)

const (
	// syslogTag is what the agents' advice passes to `journalctl -t`.
	syslogTag = "peer-cron"
	// syslogTimeout bounds the delay by a stalled syslog, which blocks its writers.
	syslogTimeout = time.Second

	tailLines = 50
	// maxLogged is in bytes. It keeps a line within the 1,024 that every syslog accepts, unless the job's name is long.
	maxLogged = 900
)

// A tail has the last lines of a run's output.
type tail []string

func (t *tail) add(line []byte) {
	kept := (*t)[max(len(*t)+1-tailLines, 0):]
	*t = append(kept, shorten(lastDrawn(line)))
}

// lastDrawn returns what line says last. A progress meter redraws its line after a carriage return, and erases it
// with spaces.
func lastDrawn(line []byte) []byte {
	line = bytes.TrimRight(line, " \r\n")
	return line[bytes.LastIndexByte(line, '\r')+1:]
}

// shorten keeps both ends of a line above maxLogged, because an error often follows a long path or statement.
func shorten(line []byte) string {
	if len(line) <= maxLogged {
		return string(line)
	}
	const gap = " [...] "
	const half = (maxLogged - len(gap)) / 2
	return strings.ToValidUTF8(string(line[:half])+gap+string(line[len(line)-half:]), "")
}

// logFailure writes the failure of the job name to this host's syslog, if it has one. whereabouts says where the output is.
func logFailure(name, failure, whereabouts string, lines tail) {
	retry.WaitAtMost(syslogTimeout, func() {
		log, err := openSyslog()
		if err != nil {
			return
		}
		defer log.Close()
		for _, line := range append([]string{fmt.Sprintf("the run %s; %s", failure, whereabouts)}, lines...) {
			_, _ = io.WriteString(log, name+": "+output.Sanitize(line))
		}
	})
}

// EndRunByHand implements job.Line.AfterRun for a run whose output does not pass through peer.
func (o Order) EndRunByHand(failure string) {
	if failure != "" {
		logFailure(o.Name, failure, "its output went to whoever ran it with --now", nil)
	}
}
