package httpapi

import (
	"bytes"
	"fmt"
	"net/http"
	"syscall"
	"time"
)

// streamTimeout bounds one write to a stream.
const streamTimeout = 10 * time.Second

const (
	typeNDJSON = "application/x-ndjson"
	typeSSE    = "text/event-stream"
)

// A stream is an answer that is written piece by piece. It begins with the first flush, so
// that until then the handler can still return an error. It belongs to one goroutine.
type stream struct {
	r           *request
	contentType string
	// closeConn closes the connection afterwards: child processes of the client may have
	// inherited it, and must not send requests with the client's rights.
	closeConn bool
	started   bool
	buf       bytes.Buffer

	unacked      int       // bytes that were not acknowledged at the last look
	lastProgress time.Time // when the client was last seen to acknowledge some
}

func newStream(r *request, contentType string) *stream {
	return &stream{r: r, contentType: contentType, lastProgress: time.Now()}
}

// start sends the header, unless that is done.
func (st *stream) start() {
	if st.started {
		return
	}
	st.started = true
	h := st.r.w.Header()
	h.Set("Content-Type", st.contentType)
	h.Set("X-Accel-Buffering", "no") // a proxy must not hold lines back
	if st.closeConn {
		h.Set("Connection", "close")
	}
	st.r.w.WriteHeader(http.StatusOK)
}

// send writes doc as a line of JSON.
func (st *stream) send(doc any) error {
	st.buf.Write(encodeJSON(doc))
	return st.flush()
}

// flush writes what is buffered. The client must accept them within streamTimeout,
// or flush returns an error.
func (st *stream) flush() error {
	st.start()
	rc := http.NewResponseController(st.r.w)
	if st.stalledFor() > streamTimeout {
		return fmt.Errorf("write event stream: the host does not answer: %w", syscall.EAGAIN)
	}
	defer st.stalledFor() // notes how much this has added
	if err := rc.SetWriteDeadline(time.Now().Add(streamTimeout)); err != nil {
		return fmt.Errorf("set deadline of event stream: %w", err)
	}
	if _, err := st.r.w.Write(st.buf.Bytes()); err != nil {
		return fmt.Errorf("write event stream: %w", err)
	}
	st.buf.Reset()
	if err := rc.Flush(); err != nil {
		return fmt.Errorf("write event stream: %w", err)
	}
	return nil
}

// stalledFor returns for how long the client's host has acknowledged nothing of what was written.
// Writes to a dead host succeed, and TCP would try for a quarter of an hour.
func (st *stream) stalledFor() time.Duration {
	if st.r.conn().Local() {
		return 0
	}
	n := st.r.conn().Unsent()
	if n == 0 || n < st.unacked {
		st.lastProgress = time.Now()
	}
	st.unacked = n
	return time.Since(st.lastProgress)
}
