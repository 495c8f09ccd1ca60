package checks

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/seeds"
)

// FuzzProbe gives HTTP and gRPC checks arbitrary responses. A gRPC message must be complete. Its
// status is the last occurrence of field 1, and other fields are ignored.
func FuzzProbe(f *testing.F) {
	for _, s := range []string{
		"", "\x00\x00\x00\x00\x00", "\x00\x00\x00\x00\x02\x08\x01", "\x01\x00\x00\x00\x02\x08\x01", "\x00\xff\xff\xff\xff\x08\x01",
		"\x00\x00\x00\x00\x04\x08\x01\x10\x02", "\x00\x00\x00\x00\x03\x0a\x01x", "\x00\x00\x00\x00\x02\x08\x80",
		"\x00\x00\x00\x00\x0c\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
		"HTTP/1.1 200 OK\r\n\r\n", "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 429 x\r\n\r\n", "HTTP/1.1 301\r\nLocation: /\r\n\r\n",
		"HTTP/1.1 200 OK\r\nContent-Length: tls: secret\r\n\r\n", "HTTP/1.1 200 OK\r\nTransfer-Encoding: x509: secret\r\n\r\n",
	} {
		f.Add([]byte(s), uint64(2))
	}
	framed := func(parts ...[]byte) []byte {
		return grpcFrame(slices.Concat(parts...))
	}
	field := func(number, v uint64) []byte { return binary.AppendUvarint(binary.AppendUvarint(nil, number<<3), v) }
	check := func(t *testing.T, b []byte, v uint64) {
		status, ok := servingStatus(b)
		if !ok {
			return
		}
		fields := b[5:]
		if !slices.Equal(b, framed(fields)) {
			t.Errorf("servingStatus accepted %q, which is not a single uncompressed message", b)
		}
		if got, ok := servingStatus(framed(fields, field(1, v))); !ok || got != v {
			t.Errorf("servingStatus(%q followed by status %d) = %d, %v, want that last status", b, v, got, ok)
		}
		if got, ok := servingStatus(framed(fields, field(2+v>>36, v), []byte("\x12\x01x"))); !ok || got != status {
			t.Errorf("servingStatus(%q followed by other fields) = %d, %v, want %d", b, got, ok, status)
		}
		if last := field(1, v); !isRejected(framed(fields, last[:len(last)-1])) || !isRejected(b[:len(b)-1]) {
			t.Errorf("servingStatus accepted a truncated form of %q", b)
		}
	}
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, b []byte, v uint64) {
		checkHTTP(t, b)
		checkGRPC(t, b, "0")
		checkGRPC(t, framed(field(1, 1)), string(b))
		check(t, b, v)
		check(t, framed(b), v) // random bytes rarely begin with their own length
		if isRejected(framed(field(1, v))) {
			t.Errorf("servingStatus rejected a valid message with status %d", v)
		}
	})
}

func isRejected(b []byte) bool {
	_, ok := servingStatus(b)
	return !ok
}

// cannedConn is a connection that returns a fixed response.
type cannedConn struct {
	net.Conn
	answer io.Reader
}

func (c cannedConn) Read(b []byte) (int, error)  { return c.answer.Read(b) }
func (c cannedConn) Write(b []byte) (int, error) { return len(b), nil }
func (c cannedConn) Close() error                { return nil }

var (
	status2xx     = regexp.MustCompile(`(?m)^HTTP/\d\.\d +2\d\d\b`)
	allowedOutput = regexp.MustCompile(`^(answers \d+ [A-Za-z' -]*(, but does not finish the body)?|the target does not speak HTTP|the connection broke before an answer)` +
		`(; if it speaks TLS, use https://|; too many redirects|; a check follows redirects on the same host and port only: check the final URL)?$`)
)

var allowedCause = regexp.MustCompile(`^(HTTP \d{3}|invalid response|connection failed)$`)

// checkHTTP verifies that only a 2xx status passes, and that the output, which every user can read,
// contains no text from the target.
func checkHTTP(t *testing.T, answer []byte) {
	c := &Checker{cfg: Config{Dial: func(context.Context, string, string) (net.Conn, error) {
		return cannedConn{answer: bytes.NewReader(answer)}, nil
	}}}
	res := c.probe(context.Background(), Spec{HTTP: "http://target/", Timeout: time.Hour}, func(result) {})
	health, output := res.health, res.output
	if !allowedCause.MatchString(res.cause) {
		t.Errorf("cause for the response %q = %q, want a fixed phrase", answer, res.cause)
	}
	wronglyPasses := health == Passing && !status2xx.Match(answer)
	if wronglyPasses || !allowedOutput.MatchString(output) {
		t.Errorf("probe with the response %q = %s, %q, want passing only for 2xx, and no text from the target", answer, health, output)
	}
}

// checkGRPC verifies that only SERVING with gRPC status 0 passes.
func checkGRPC(t *testing.T, body []byte, status string) {
	res := grpcHealth(&http.Response{
		StatusCode: http.StatusOK,
		Header:     http.Header{"Content-Type": {"application/grpc"}}, Trailer: http.Header{"Grpc-Status": {status}},
	}, body, "web")
	health, output := res.health, res.output
	n, ok := servingStatus(body)
	if want := ok && n == 1 && len(body) <= maxReply && status != "" && strings.Trim(status, "0") == ""; want != (health == Passing) {
		t.Errorf("grpcHealth(%q, status %q) = %s, %q, want passing = %v", body, status, health, output, want)
	}
}
