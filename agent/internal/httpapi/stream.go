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

// A stream is a streaming HTTP response. The header is not sent before the first start or flush,
// so until then the handler can still return an error. It is not safe for concurrent use.
type stream struct {
	r           *request
	contentType string
	// closeConn closes the connection after the stream: child processes of the client may have
	// inherited it, and must not send requests with the client's permissions.
	closeConn bool
	started   bool
	buf       bytes.Buffer

	unacked      int       // unacknowledged bytes at the last call of stalledFor
	lastProgress time.Time // when the client was last seen to acknowledge data
}

func newStream(r *request, contentType string) *stream {
	return &stream{r: r, contentType: contentType, lastProgress: time.Now()}
}

// start sends the response header, unless it has been sent already.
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

// flush writes the buffered data. It returns an error if the client does not accept the data
// within streamTimeout.
func (st *stream) flush() error {
	st.start()
	rc := http.NewResponseController(st.r.w)
	if st.stalledFor() > streamTimeout {
		return fmt.Errorf("write event stream: the host does not answer: %w", syscall.EAGAIN)
	}
	defer st.stalledFor() // records the bytes that this write leaves unacknowledged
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

// stalledFor returns how long the client's host has acknowledged none of the pending data, and
// updates st.unacked. This is how a dead client host is detected: writes still succeed, because the
// kernel buffers them, and TCP would keep retransmitting for a quarter of an hour.
func (st *stream) stalledFor() time.Duration {
	if st.r.conn().IsUnixSocket() {
		return 0
	}
	n := st.r.conn().SendQueueBytes()
	if n == 0 || n < st.unacked {
		st.lastProgress = time.Now()
	}
	st.unacked = n
	return time.Since(st.lastProgress)
}
