package api_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/seeds"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func streamOf(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, text)
	}
}

func TestEventStreamDecodesCompleteEventsAndRejectsMalformedOnes(t *testing.T) {
	tests := []struct{ stream, want string }{
		{"", ""},
		{": hi\n\nretry: 5\n\n", ""},
		{"id: 1\nevent: joined\ndata: {\"seq\":1,\"type\":\"joined\"}\n\n", "1"},
		{"data:{\"seq\":1}\r\n\r\ndata: {\"seq\":\ndata: 2}\n\n", "1 2"},
		{"data: {\"seq\":1}\n\ndata: {\"seq\":2}", "1"}, // the last event is incomplete
		{"data: {\"seq\":1}\n\ndata: nonsense\n\n", "1 !"},
		{"data: {\"seq\":1}\n\ndata: " + strings.Repeat("x", 2<<20) + "\n\n", "1 !"},
		{strings.Repeat("data: "+strings.Repeat("x", 1<<10)+"\n", 2<<10) + "\n", "!"},
	}
	for i, tt := range tests {
		c := clientOfHandler(t, streamOf(tt.stream))
		var got []string
		for e, err := range c.Events(t.Context(), api.EventID{}) {
			if err != nil {
				got = append(got, "!")
			} else {
				got = append(got, fmt.Sprint(e.Seq))
			}
		}
		if s := strings.Join(got, " "); s != tt.want {
			t.Errorf("stream %d: decoded events = %q, want %q", i, s, tt.want)
		}
	}
}

// A stream yields the same events regardless of how it is split into reads, and of
// earlier input.
func FuzzEventsDecode(f *testing.F) {
	f.Add("data: {\"seq\":1}\n\n")
	f.Add("id: 1\nevent: x\ndata: {}\n\n: c\n\n")
	f.Add("data: {\"seq\":\r\ndata:2}\r\n\r\ndata: nonsense\n\n")
	decode := func(r io.Reader) (out []string) {
		c, _ := api.NewClient("h:1", api.WithDialer(func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe() // each write is one read
			go func() {
				defer server.Close()
				_, _ = http.ReadRequest(bufio.NewReader(server))
				fmt.Fprint(server, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nConnection: close\r\n\r\n")
				_, _ = io.Copy(server, r)
			}()
			return client, nil
		}))
		for e, err := range c.Events(context.Background(), api.EventID{}) {
			b, _ := json.Marshal(e) // an unencodable time consistently yields empty output
			out = append(out, fmt.Sprint(string(b), err))
		}
		return out
	}
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, stream string) {
		want := decode(strings.NewReader(stream))
		if got := decode(iotest.OneByteReader(strings.NewReader(stream))); !slices.Equal(got, want) {
			t.Errorf("decoding %q byte by byte = %q, want %q", stream, got, want)
		}
		const first = "data: {\"seq\":7,\"text\":\"first\"}\n\n"
		if got := decode(strings.NewReader(first + stream)); len(got) == 0 || !slices.Equal(got[1:], want) {
			t.Errorf("decoding %q after a first event = %q, want the first event and then %q", stream, got, want)
		}
	})
}

// When the stream breaks repeatedly, Follow backs off, delivers each event exactly once, and
// reports each outage once.
func TestFollowReconnectsAndDeliversEachEventOnce(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		var asked []string
		down := 0
		dial := func(context.Context, string, string) (net.Conn, error) {
			if down > 0 {
				down--
				return nil, errors.New("connection refused")
			}
			client, server := net.Pipe()
			go func() {
				defer server.Close()
				buf := make([]byte, 4096)
				n, _ := server.Read(buf)
				line, _, _ := strings.Cut(string(buf[:n]), "\r\n")
				asked = append(asked, line)
				var since int
				fmt.Sscanf(line, "GET /v1/events?since=%d", &since)
				fmt.Fprintf(server, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nConnection: close\r\n\r\n"+
					"data: {\"seq\":%d}\n\ndata: {\"seq\":%d}\n\n", since+1, since+2)
				if since == 2 {
					down = 6
				}
			}()
			return client, nil
		}
		c, err := api.NewClient("h:1", api.WithDialer(dial))
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		var got []string
		for e, err := range c.Follow(t.Context(), api.EventID{}) {
			if err != nil {
				got = append(got, "!")
				continue
			}
			got = append(got, fmt.Sprint(e.Seq))
			if e.Seq == 6 {
				break
			}
		}
		if s := strings.Join(got, " "); s != "1 2 3 4 ! 5 6" {
			t.Errorf(`Follow yielded the event numbers %q, want "1 2 3 4 ! 5 6" (! stands for an error)`, s)
		}
		// The backoff is 250 ms, and later 0.25 + 0.5 + 1 + 2 + 4 + 8 + 10 s.
		if d := time.Since(began); d < 20*time.Second || d > 30*time.Second {
			t.Errorf("Follow took %v, want 20s to 30s of backoff", d)
		}
		if len(asked) != 3 {
			t.Errorf("the agent received the requests %q, want 3 requests", asked)
		}
		c.Close()
	})
}

func TestFollowStopsOnAPIErrorOrCancellation(t *testing.T) {
	c := clientOfHandler(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(401)
		io.WriteString(w, `{"type":"urn:peer:error:unauthorized","title":"token required","status":401}`)
	})
	n := 0
	for _, err := range c.Follow(t.Context(), api.EventID{}) {
		n++
		if _, ok := errors.AsType[*api.Problem](err); !ok {
			t.Errorf("Follow yielded %v, want an *api.Problem", err)
		}
	}
	if n != 1 {
		t.Errorf("Follow yielded %d errors, want 1", n)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c = clientOfHandler(t, streamOf("data: {\"seq\":1}\n\n"))
	var last error
	for _, err := range c.Follow(ctx, api.EventID{}) {
		last = err
		cancel()
	}
	if !errors.Is(last, context.Canceled) {
		t.Errorf("Follow ended with %v, want context.Canceled", last)
	}
}
