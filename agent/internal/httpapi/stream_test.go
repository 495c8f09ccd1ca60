package httpapi_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/internal/feed"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// stream opens /v1/events and returns its lines.
func (e *testServer) stream(target string, headers ...string) (net.Conn, *bufio.Reader) {
	e.t.Helper()
	c, r := e.dialRaw(fmt.Sprintf("GET %s HTTP/1.1\r\nHost: localhost\r\n%s\r\n", target, strings.Join(append(headers, ""), "\r\n")))
	resp, err := http.ReadResponse(r, nil)
	if err != nil || resp.StatusCode != 200 {
		e.t.Fatalf("GET %s: response %v, error %v; want status 200", target, resp, err)
	}
	return c, bufio.NewReader(resp.Body)
}

// readLines reads n lines that are not empty.
func readLines(t *testing.T, r *bufio.Reader, n int) []string {
	t.Helper()
	var out []string
	for len(out) < n {
		line, err := r.ReadString('\n')
		if err != nil {
			t.Fatalf("reading the stream failed after %q: %v", out, err)
		}
		line = strings.TrimRight(line, "\n")
		if line != "" {
			out = append(out, line)
		}
	}
	return out
}

func TestEventStreamSendsEventsAndKeepAliveComments(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		e := startServer(t, a)
		a.emit("joined", "old")
		_, r := e.stream("/v1/events")
		readLines(t, r, 3) // greeting, id and retry
		a.emit("failed", "line\nand another")
		got := readLines(t, r, 3)
		if got[0] != "id: this.2" || got[1] != "event: failed" || !strings.Contains(got[2], `line\nand another`) {
			t.Errorf(`stream lines = %q, want a "failed" event with ID "this.2" and its newline escaped`, got)
		}
		began := time.Now()
		if got := readLines(t, r, 2); got[0] != ": still here" || time.Since(began) != 30*time.Second {
			t.Errorf("the idle stream sent %q after %v, want two comments after 30s", got, time.Since(began))
		}
	})
}

func TestEventStreamStartsAtRequestedPosition(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		a.Feed = feed.New("this", 4, time.Now) // drops the first of five events
		e := startServer(t, a)
		for i := range 5 {
			a.emit("updated", fmt.Sprint(i+1))
		}
		tests := []struct {
			target, header string
			want           string // ids, and ! for a reset
		}{
			{"/v1/events?since=0", "", "!1 2 3 4 5"},
			{"/v1/events?since=3", "", "4 5"},
			{"/v1/events?since=this.3", "", "4 5"},
			{"/v1/events?since=3", "Last-Event-ID: this.4", "5"},
			{"/v1/events", "Last-Event-ID: this.0", "!1 2 3 4 5"},
			{"/v1/events?since=99", "", "!1 2 3 4 5"},
			// An ID from an earlier run of the agent causes a reset, whatever its number.
			{"/v1/events", "Last-Event-ID: before.4", "!1 2 3 4 5"},
			{"/v1/events?since=before.99", "", "!1 2 3 4 5"},
			{"/v1/events", "Last-Event-ID: 4", "!1 2 3 4 5"},
		}
		for _, tt := range tests {
			headers := []string{"Accept: application/x-ndjson"}
			if tt.header != "" {
				headers = append(headers, tt.header)
			}
			c, r := e.stream(tt.target, headers...)
			var got []string
			for range len(strings.Fields(tt.want)) {
				line := readLines(t, r, 1)[0]
				var seq int
				var typ string
				if _, err := fmt.Sscanf(line, `{"seq":%d,"instance":"this","type":%q`, &seq, &typ); err != nil {
					t.Fatalf("GET %s: parsing the event line %q failed: %v", tt.target, line, err)
				}
				if typ == "reset" {
					got = append(got, fmt.Sprintf("!%d", seq))
				} else {
					got = append(got, fmt.Sprint(seq))
				}
			}
			if s := strings.Join(got, " "); s != tt.want {
				t.Errorf("GET %s with header %s: streamed events = %q, want %q", tt.target, tt.header, s, tt.want)
			}
			c.Close()
		}
	})
}

func TestEventStreamDisconnectsClientThatStopsReading(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		e := startServer(t, a)
		_, deaf := e.stream("/v1/events")
		_, r := e.stream("/v1/events")
		readLines(t, deaf, 3)
		readLines(t, r, 3)
		for i := range 3 {
			a.emit("updated", fmt.Sprint(i))
			if got := readLines(t, r, 3); got[0] != fmt.Sprintf("id: this.%d", i+1) {
				t.Errorf("the reading client got %q, want event %d", got, i+1)
			}
		}
		time.Sleep(11 * time.Second)
		synctest.Wait()
		if m := e.get("/metrics").body; !strings.Contains(m, "peer_http_streams 1\n") {
			t.Errorf("want 1 open stream after the client that stopped reading timed out, got %s", grep(m, "peer_http_streams"))
		}
		// Hours later, the other stream still receives events.
		go func() {
			time.Sleep(3 * time.Hour)
			a.emit("left", "b left")
		}()
		for {
			if line := readLines(t, r, 1)[0]; line == "event: left" {
				break
			}
		}
	})
}

// A stream starts with an ID, so a client that reconnects before its first event misses nothing.
func TestReconnectBeforeFirstEventMissesNothing(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		e := startServer(t, a)
		a.emit("joined", "old")
		c, r := e.stream("/v1/events")
		var headers []string // what an EventSource sends when it connects again
		for {
			line := readLines(t, r, 1)[0]
			if id, ok := strings.CutPrefix(line, "id: "); ok {
				headers = []string{"Last-Event-ID: " + id}
			}
			if line == ": still here" {
				break
			}
		}
		c.Close()
		a.emit("failed", "b failed")
		time.Sleep(2 * time.Second)
		c, r = e.stream("/v1/events", headers...)
		defer c.Close()
		for {
			switch readLines(t, r, 1)[0] {
			case "event: failed", "event: reset":
				return
			case ": still here":
				t.Fatal(`the reconnected stream skipped the event emitted between the two connections, want that event or a "reset" event`)
			}
		}
	})
}
