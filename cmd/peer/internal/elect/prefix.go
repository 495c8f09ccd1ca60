package elect

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/peerhq/peer/cmd/peer/internal/output"
)

const (
	// maxLine bounds the memory for one stream of a COMMAND, in bytes. A longer line is split.
	maxLine = 64 << 10
	// After COMMAND has ended, its pipes are read until EOF. A stray process that could not be
	// stopped may keep them open, so reading also ends after strayWait without data, or after
	// strayBytes, the largest pipe buffer that a user can set on Linux.
	strayWait  = 500 * time.Millisecond
	strayBytes = 1 << 20
	// flushWait is how long the next run of COMMAND waits until the last lines of the previous run
	// are written.
	flushWait = 5 * time.Second
)

// A prefixer copies the output of all COMMANDs of this process, with a prefix on each line, for
// --prefix-output. Each line is one Write call, and an *os.File does not interleave such calls.
type prefixer struct {
	stdout, stderr io.Writer
	copying        sync.WaitGroup
}

func newPrefixer(out *output.Printer) *prefixer {
	if sameFile(out.Stdout, out.Stderr) { // with two descriptors, the kernel could interleave long lines
		return &prefixer{stdout: out.Stderr, stderr: out.Stderr}
	}
	return &prefixer{stdout: out.Stdout, stderr: out.Stderr}
}

func sameFile(a, b io.Writer) bool {
	stat := func(w io.Writer) os.FileInfo {
		file, ok := w.(*os.File)
		if !ok {
			return nil
		}
		info, _ := file.Stat() // nil after an error, for which os.SameFile returns false
		return info
	}
	return os.SameFile(stat(a), stat(b))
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
	pipes      []*linePipe // standard output and error; nil while they are closed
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
		first, err := o.prefixer.openPipe(o.prefixer.stdout, o.prefix)
		if err != nil {
			return nil, nil, err
		}
		second, err := o.prefixer.openPipe(o.prefixer.stderr, o.prefix)
		if err != nil {
			first.close()
			return nil, nil, err
		}
		o.pipes = []*linePipe{first, second}
	}
	return o.pipes[0].writer, o.pipes[1].writer, nil
}

// close closes the write ends of the pipes after COMMAND has ended, and returns the pipes. Their
// buffered data is still copied. o may be nil.
func (o *prefixedOutput) close() []*linePipe {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	pipes := o.pipes
	o.pipes = nil
	for _, pipe := range pipes {
		pipe.close()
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
		case <-pipe.copied:
		case <-ctx.Done():
		}
	}
}

// A linePipe carries one output stream of a COMMAND.
type linePipe struct {
	reader, writer *os.File
	closed         atomic.Bool
	readAfterClose int // bytes
	copied         chan struct{}
}

func (p *prefixer) openPipe(dst io.Writer, prefix string) (*linePipe, error) {
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("open COMMAND's output: %w", err)
	}
	pipe := &linePipe{reader: reader, writer: writer, copied: make(chan struct{})}
	p.copying.Go(func() {
		defer close(pipe.copied)
		defer reader.Close()
		copyLines(dst, prefix, pipe)
	})
	return pipe, nil
}

func (p *linePipe) close() {
	p.writer.Close()
	p.closed.Store(true)
	_ = p.reader.SetReadDeadline(time.Now().Add(strayWait)) // also limits a Read that is already blocked
}

// Read reads from the pipe. After close it renews the deadline on each call, so that a slow
// destination loses no data.
func (p *linePipe) Read(b []byte) (int, error) {
	if !p.closed.Load() {
		return p.reader.Read(b)
	}
	if p.readAfterClose >= strayBytes {
		return 0, io.EOF
	}
	_ = p.reader.SetReadDeadline(time.Now().Add(strayWait))
	n, err := p.reader.Read(b)
	p.readAfterClose += n
	return n, err
}

// copyLines copies each line of src to dst, with prefix in front, until src ends or fails.
func copyLines(dst io.Writer, prefix string, src io.Reader) {
	lines := bufio.NewScanner(src)
	lines.Buffer(nil, maxLine+1)
	lines.Split(splitLines)
	out := []byte(prefix)
	for lines.Scan() {
		out = append(out[:len(prefix)], lines.Bytes()...)
		out = append(out, '\n')
		_, _ = dst.Write(out) // a full disk must not stop COMMAND
	}
}

// splitLines is a bufio.SplitFunc that keeps carriage returns, and splits a line that is longer
// than maxLine between two characters.
func splitLines(data []byte, atEOF bool) (advance int, line []byte, err error) {
	if end := bytes.IndexByte(data, '\n'); end >= 0 {
		return end + 1, data[:end], nil
	}
	if len(data) > maxLine {
		end := maxLine
		for end > maxLine-utf8.UTFMax+1 && !utf8.RuneStart(data[end]) {
			end--
		}
		return end, data[:end], nil
	}
	if atEOF && len(data) > 0 {
		return len(data), data, nil
	}
	return 0, nil, nil
}
