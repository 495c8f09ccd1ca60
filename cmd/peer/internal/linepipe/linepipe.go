// Package linepipe copies the output of programs that run side by side, with a prefix on each line. Each line is one
// Write call, and an *os.File does not interleave such calls.
package linepipe

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"
)

const (
	// maxLine bounds the memory for one stream of a COMMAND, in bytes. A longer line is split.
	maxLine = 64 << 10
	// After COMMAND has ended, its pipes are read until EOF. A daemon or a process that could not be
	// stopped may keep them open, so reading also ends after waiting for strayWait in all, or after
	// strayBytes, the largest pipe buffer that a user can set on Linux.
	strayWait  = 500 * time.Millisecond
	strayBytes = 1 << 20
)

// A Pipe carries one output stream of a program.
type Pipe struct {
	Writer *os.File
	Copied chan struct{} // closed when the last line is written

	reader           *os.File
	closed           atomic.Bool
	sparesDaemons    atomic.Bool
	readAfterClose   int // bytes
	waitedAfterClose time.Duration
	hasEnded         bool // no process can write to it any more
}

// Open returns a Pipe whose lines a goroutine of copying writes to dst. The caller must close it.
func Open(dst io.Writer, prefix string, copying *sync.WaitGroup) (*Pipe, error) {
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("open COMMAND's output: %w", err)
	}
	pipe := &Pipe{reader: reader, Writer: writer, Copied: make(chan struct{})}
	copying.Go(func() {
		defer close(pipe.Copied)
		defer reader.Close()
		copyLines(dst, prefix, source{pipe})
		if !pipe.hasEnded && pipe.sparesDaemons.Load() {
			discardRest(reader)
		}
	})
	return pipe, nil
}

// discardRest leaves the pipe to cat(1), which outlives this process and ends with the last writer. Without a reader,
// a daemon would die of SIGPIPE at its next line.
func discardRest(reader *os.File) {
	path, _ := exec.LookPath("cat")
	cat := &exec.Cmd{Path: cmp.Or(path, "/bin/cat"), Args: []string{"cat"}, Stdin: reader, Dir: "/", Env: []string{}}
	if cat.Start() == nil {
		go func() { _ = cat.Wait() }() // ends with cat or with this process
	}
}

// SameFile reports whether a and b are one file. With two descriptors for it, the kernel could interleave long lines.
func SameFile(a, b io.Writer) bool {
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

// Close closes Writer, once the program has ended. What the pipe holds is still copied.
func (p *Pipe) Close() {
	p.Writer.Close()
	p.closed.Store(true)
	_ = p.reader.SetReadDeadline(time.Now().Add(strayWait)) // also limits a Read that is already blocked
}

// CloseSparingDaemons is Close, but a daemon of the program can keep writing to the pipe. That output is discarded.
func (p *Pipe) CloseSparingDaemons() {
	p.sparesDaemons.Store(true)
	p.Close()
}

// A source is the reading end of a Pipe.
type source struct{ *Pipe }

// Read reads from the pipe. After Close, only the time in Read counts against strayWait, so that a slow
// destination loses no data.
func (p source) Read(b []byte) (n int, err error) {
	defer func() { p.hasEnded = err == io.EOF }()
	if !p.closed.Load() {
		return p.reader.Read(b)
	}
	if p.readAfterClose >= strayBytes {
		return 0, os.ErrDeadlineExceeded
	}
	began := time.Now()
	_ = p.reader.SetReadDeadline(began.Add(strayWait - p.waitedAfterClose))
	n, err = p.reader.Read(b)
	p.waitedAfterClose += time.Since(began)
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
