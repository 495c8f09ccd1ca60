package cron

import (
	"fmt"
	"io/fs"
	"os"
	"sync"

	"github.com/peerhq/peer/cmd/peer/internal/linepipe"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

// An Output takes what the runs of one job print, one run after the other. It prints each line with the job's name in
// front, or mails the lines, and logs the last ones of a run that has failed.
//
// The job writes to pipes rather than a file, which `>/dev/stderr` would truncate.
type Output struct {
	order          Order
	stdout, stderr *os.File // of `peer cron`

	pipes   []*linepipe.Pipe // of the present run
	copying sync.WaitGroup

	mu   sync.Mutex
	tail tail
	mail *mail // nil if the lines are printed
}

// Open implements runner.Streams.OpenOutput.
func (o *Output) Open() (stdout, stderr *os.File, err error) {
	if o.pipes == nil {
		if o.pipes, err = o.openPipes(); err != nil {
			return nil, nil, err
		}
	}
	return o.pipes[0].Writer, o.pipes[len(o.pipes)-1].Writer, nil
}

// openPipes returns one pipe if standard output and error go to the same place, which keeps their lines in order.
func (o *Output) openPipes() (pipes []*linepipe.Pipe, err error) {
	if o.order.MailTo != "" && !output.IsTerminal(o.stderr) {
		o.mail = &mail{order: o.order}
	}
	places := []*os.File{o.stdout, o.stderr}
	if o.mail != nil || linepipe.SameFile(o.stdout, o.stderr) {
		places = places[1:]
	}
	for _, place := range places {
		pipe, err := linepipe.Open(lineFunc(func(line []byte) { o.add(place, line) }), "", &o.copying)
		if err != nil {
			for _, opened := range pipes {
				opened.Close()
			}
			return nil, err
		}
		pipes = append(pipes, pipe)
	}
	return pipes, nil
}

// A lineFunc is an io.Writer for whole lines.
type lineFunc func(line []byte)

func (f lineFunc) Write(line []byte) (int, error) {
	f(line)
	return len(line), nil
}

func (o *Output) add(place *os.File, line []byte) {
	if o.order.DiscardsOutput {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.tail.add(line)
	if o.mail != nil {
		err := o.mail.add(line)
		if err == nil {
			return
		}
		o.printMail(err)
	}
	o.print(place, line)
}

func (o *Output) print(place *os.File, line []byte) {
	writeLine(place, append([]byte(o.order.Name+": "), line...))
}

// printMail prints the lines that could not be mailed because of err. Later lines are printed too.
func (o *Output) printMail(err error) {
	writeLine(o.stderr, fmt.Appendf(nil, "peer: %s: failed to mail the output to MAILTO, so it follows here: %v\n", o.order.Title(), err))
	o.mail.replay(func(line []byte) { o.print(o.stderr, line) })
	o.mail.close()
	o.mail = nil
}

// EndRun implements job.Line.AfterRun.
func (o *Output) EndRun(failure string) {
	for _, pipe := range o.pipes {
		pipe.CloseSparingDaemons()
	}
	o.copying.Wait()
	var mailErr error
	if o.mail != nil {
		mailErr = o.mail.send()
	}
	switch {
	case failure == "":
	case o.order.DiscardsOutput:
		logFailure(o.order.Name, failure, "MAILTO is empty, so its output was discarded", nil)
	case len(o.tail) == 0:
		logFailure(o.order.Name, failure, "it printed nothing", nil)
	case o.mail != nil && mailErr == nil:
		logFailure(o.order.Name, failure, "its output was mailed to the file's MAILTO", nil)
	default:
		logFailure(o.order.Name, failure, "its last lines follow", o.tail)
	}
	if mailErr != nil {
		o.printMail(mailErr)
	}
	if o.mail != nil {
		o.mail.close()
	}
	o.pipes = nil
	o.tail = nil
	o.mail = nil
}

// writeLine keeps the processes of other jobs from writing into the middle of line. The kernel does so only for files and
// terminals. Errors are ignored, so that a job continues if the reader is gone.
func writeLine(f *os.File, line []byte) {
	if info, err := f.Stat(); err == nil && info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) != 0 {
		defer lockFile(f)()
	}
	_, _ = f.Write(line)
}
