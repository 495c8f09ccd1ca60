package elect

import (
	"context"
	"io"
	"os"
	"sync"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/linepipe"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

// flushWait is how long the next run of COMMAND waits until the last lines of the previous run
// are written.
const flushWait = 5 * time.Second

// A prefixer copies the output of all COMMANDs of this process, with a prefix on each line, for
// --prefix-output.
type prefixer struct {
	stdout, stderr io.Writer
	copying        sync.WaitGroup
}

func newPrefixer(out *output.Printer) *prefixer {
	if linepipe.SameFile(out.Stdout, out.Stderr) {
		return &prefixer{stdout: out.Stderr, stderr: out.Stderr}
	}
	return &prefixer{stdout: out.Stdout, stderr: out.Stderr}
}

// newOutput returns the output for the COMMANDs under one lock, or nil if p is nil.
func (p *prefixer) newOutput(lock string) *prefixedOutput {
	if p == nil {
		return nil
	}
	return &prefixedOutput{prefixer: p, prefix: output.Cell(lock) + ": "}
}

// A prefixedOutput is the standard output and error of an Attempt. Each run of COMMAND gets new pipes,
// so that EOF completes a last line without a newline.
type prefixedOutput struct {
	prefixer *prefixer
	prefix   string

	mu         sync.Mutex
	pipes      []*linepipe.Pipe // standard output and error; nil while they are closed
	isShutDown bool
}

// open returns the files to which COMMAND writes. They stay the same until close, because COMMAND's
// supervisor (the guard process) may be started in advance, and inherits them.
func (o *prefixedOutput) open() (stdout, stderr *os.File, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.isShutDown { // an abandoned wait for the lock may still try to start a guard
		return nil, nil, os.ErrClosed
	}
	if o.pipes == nil {
		first, err := linepipe.Open(o.prefixer.stdout, o.prefix, &o.prefixer.copying)
		if err != nil {
			return nil, nil, err
		}
		second, err := linepipe.Open(o.prefixer.stderr, o.prefix, &o.prefixer.copying)
		if err != nil {
			first.Close()
			return nil, nil, err
		}
		o.pipes = []*linepipe.Pipe{first, second}
	}
	return o.pipes[0].Writer, o.pipes[1].Writer, nil
}

// close closes the write ends of the pipes after COMMAND has ended, and returns the pipes. Their
// buffered data is still copied. o may be nil.
func (o *prefixedOutput) close() []*linepipe.Pipe {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	pipes := o.pipes
	o.pipes = nil
	for _, pipe := range pipes {
		pipe.Close()
	}
	return pipes
}

// shutdown is like close, but also makes later calls of open fail. o may be nil.
func (o *prefixedOutput) shutdown() {
	if o == nil {
		return
	}
	o.mu.Lock()
	o.isShutDown = true
	o.mu.Unlock()
	o.close()
}

// flush calls close, and waits until the output is written, ctx ends or flushWait has elapsed. The
// wait keeps the lines of a restarted COMMAND behind the lines of the previous run. Its limits
// ensure that a blocked output neither delays a planned stop nor leaves a shard without a worker.
func (o *prefixedOutput) flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushWait)
	defer cancel()
	for _, pipe := range o.close() {
		select {
		case <-pipe.Copied:
		case <-ctx.Done():
		}
	}
}
