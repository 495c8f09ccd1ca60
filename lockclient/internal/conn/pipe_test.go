package conn

import (
	"bytes"
	"fmt"
	"net"
	"runtime"
	"strings"
	"testing"
)

// trickle is a connection on which text arrives, at most step bytes with each read.
type trickle struct {
	net.Conn
	text *bytes.Reader
	step int
}

func (c trickle) Read(b []byte) (int, error) { return c.text.Read(b[:min(len(b), c.step)]) }

// receive makes a pipe that is owed two replies read text, until its end or an error. It
// returns the first call, and the bytes that were allocated.
func receive(text string, step int) (p *pipe, first *Call, allocated uint64, err error) {
	in := bytes.NewReader([]byte(text))
	p = newPipe(new(Mux), trickle{text: in, step: step}, 2)
	first = p.calls[0]
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for err == nil && in.Len() > 0 {
		if err = p.readOnce(); err == nil {
			err = p.deliver()
		}
	}
	runtime.ReadMemStats(&after)
	return p, first, after.TotalAlloc - before.TotalAlloc, err
}

func TestTrickledReplyIsParsedOnce(t *testing.T) {
	const n = 5000
	_, c, allocated, err := receive(fmt.Sprintf("*%d\r\n%s", n, strings.Repeat(":1\r\n", n)), 4)
	if list, _ := c.reply.([]any); err != nil || len(list) != n || allocated > 1000*n {
		t.Errorf("got %d items, %v, with %d KB allocated; want %d, with a few bytes for each", len(list), err, allocated>>10, n)
	}
}

func TestReplyIsBounded(t *testing.T) {
	for name, text := range map[string]string{
		"a long list":    "*500000000\r\n:1\r\n",
		"a long string":  "$500000000\r\nx",
		"lists of lists": strings.Repeat("*1000000\r\n", 7),
		"many strings":   "*2000\r\n" + strings.Repeat("+"+strings.Repeat("x", 60_000)+"\r\n", 1200),
	} {
		if p, _, _, err := receive(text, 1<<30); err == nil {
			t.Errorf("%s: waits for more, with %d bytes", name, len(p.in))
		}
	}
}

// The largest reply is that for a lock with many waiters. A busy connection does not keep
// the buffer for it.
func TestLargeReply(t *testing.T) {
	const waiters = 100_000
	waiter := "$40\r\n" + strings.Repeat("i", 40) + "\r\n$300\r\n" + strings.Repeat("r", 300) + "\r\n"
	p, c, _, err := receive(fmt.Sprintf("*%d\r\n%s+O", 2*waiters, strings.Repeat(waiter, waiters)), 1<<20)
	if list, _ := c.reply.([]any); err != nil || len(list) != 2*waiters {
		t.Errorf("got %d items, %v, want %d", len(list), err, 2*waiters)
	}
	if string(p.in) != "+O" || cap(p.in) > keepBuffer {
		t.Errorf("keeps %.10q in %d bytes, want the start of the next reply in at most %d", p.in, cap(p.in), keepBuffer)
	}
}
