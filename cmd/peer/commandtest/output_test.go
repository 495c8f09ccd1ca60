package commandtest

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"regexp"
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// controlSequences contains codes that clear the screen and reverse the text direction, and a
// character that JSON escapes as a surrogate pair.
const controlSequences = "\u009b2J\u202e\x7f\U000e0041"

// textField matches the start of each JSON string value, except timestamps and schema names.
var textField = regexp.MustCompile(`("\w+":\[?")([^0-9"p]|p[^e])`)

// startControlSequenceAgent returns the address of a proxy that inserts controlSequences into almost
// every string of an agent's responses.
func startControlSequenceAgent(t *testing.T) string {
	testenv.NeedsUnix(t, "the agent's socket")
	redis := miniredis.RunT(t)
	var socket string
	startAgent(t, "a", func(c *agent.Config) {
		socket = c.HTTP.Socket
		c.Redis.URL = "redis://" + redis.Addr()
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 80, Tags: []string{"x"}}}
	})
	s := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = "agent"
			r.Out.Host = "agent"
		},
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}},
		ModifyResponse: func(r *http.Response) error {
			b, err := firstEventOrAll(r)
			r.Body.Close()
			r.Body = io.NopCloser(bytes.NewReader(textField.ReplaceAll(b, []byte("${1}"+controlSequences+"${2}"))))
			r.Header.Del("Content-Length")
			return err
		},
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }, // the agent has left
	})
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// firstEventOrAll reads the whole body of r, or only the first event if it is an event stream.
func firstEventOrAll(r *http.Response) (b []byte, err error) {
	if !strings.HasPrefix(r.Header.Get("Content-Type"), "text/event-stream") {
		return io.ReadAll(r.Body)
	}
	for in := bufio.NewReader(r.Body); err == nil && !bytes.HasPrefix(b, []byte("data:")); {
		b, err = in.ReadBytes('\n')
	}
	return append(b, '\n'), err
}

func TestTerminalEscapesInAgentResponsesAreNotPrinted(t *testing.T) {
	t.Parallel()
	env := []string{"PEER_HTTP_ADDR=" + startControlSequenceAgent(t)}
	commands := []string{"event,deploy"}
	for _, verb := range []string{"status", "members", "services", "services web", "next", "next web", "next --explain", "rtt", "tags", "locks", "events --since 0 --no-follow", "logs", "health", "doctor", "keyring list", "config show --running"} {
		for _, format := range []string{"table", "wide", "name", "json", "jsonl", "template={{json .}}"} {
			commands = append(commands, strings.ReplaceAll(verb, " ", ",")+",-o,"+format)
		}
	}
	for _, c := range []string{"log-level info", "drain", "undrain", "services register db --port 1", "services deregister db", "forget b", "unlock --force x", "reload", "leave"} {
		commands = append(commands, strings.ReplaceAll(c, " ", ","))
	}
	for _, c := range commands {
		code, stdout, stderr := runInProcess(t, env, strings.Split(c, ",")...)
		if out := stdout + stderr; out != output.Sanitize(out) || code == exit.Usage {
			t.Errorf("peer %s: exit %d, %.150q, want no usage error and no control sequences", c, code, out)
		}
	}
}

func TestSanitizedJSONDecodesToTheSameValue(t *testing.T) {
	for _, text := range []string{controlSequences, `\` + controlSequences + `"`, "grün 日本 \ufffd", "\x9b2J"} {
		body := []byte(`{"` + controlSequences + `":"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text) + "\"}\n")
		var want map[string]string
		if err := json.Unmarshal(body, &want); err != nil {
			t.Fatal(err)
		}
		for _, kind := range []string{"json", "jsonl"} {
			var out bytes.Buffer
			p := &output.Printer{Stdout: &out}
			if err := p.Print(output.Format{Kind: kind}, output.Document{Body: body}); err != nil {
				t.Fatal(err)
			}
			var got map[string]string
			if err := json.Unmarshal(out.Bytes(), &got); err != nil || got[controlSequences] != want[controlSequences] || out.String() != output.Sanitize(out.String()) {
				t.Errorf("%q as %s: decoded value = %q, %v, want the original value, and no control sequences in the output", text, kind, &out, err)
			}
		}
	}
}

func TestLogCannotControlTheTerminal(t *testing.T) {
	for _, format := range []string{"text", "json"} {
		var out strings.Builder
		p := &output.Printer{Stderr: &out}
		p.Logger("", format == "json").Info("http request", "path", "/"+controlSequences)
		if s := out.String(); s != output.Sanitize(s) || !strings.Contains(s, "2J") {
			t.Errorf("%s: log = %q, want the text without control sequences", format, s)
		}
	}
}
