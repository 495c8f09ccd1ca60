package checks_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/app/checks"
)

const unavailableResponse = "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n"

// respondAfter returns a handler that sends text after a delay, unless the probe hangs up first.
func respondAfter(delay time.Duration, text string) func(net.Conn) {
	return func(c net.Conn) {
		if _, err := http.ReadRequest(bufio.NewReader(c)); err != nil {
			return
		}
		_ = c.SetReadDeadline(time.Now().Add(delay))
		_, _ = io.Copy(io.Discard, c)
		_, _ = io.WriteString(c, text)
	}
}

// Each case begins with its first handler, and keeps each handler for two minutes.
func TestOnlyLateGoodAnswersMakeAServiceSlow(t *testing.T) {
	const url = "http://127.0.0.1:8080/"
	defaults := checks.Spec{HTTP: url}
	prompt := respondWith(okResponse)
	late := respondAfter(14*time.Second, okResponse)
	frozen := respondAfter(time.Hour, okResponse)
	type handlers = []func(net.Conn)
	for name, tt := range map[string]struct {
		spec     checks.Spec
		handlers handlers
		health   string
		slow     bool
	}{
		"late":                    {defaults, handlers{prompt, late}, checks.Critical, true},
		"late, checked often":     {checks.Spec{HTTP: url, Interval: time.Second}, handlers{prompt, late}, checks.Critical, true},
		"late with a slow body":   {defaults, handlers{prompt, func(c net.Conn) { respondAfter(8*time.Second, "HTTP/1.1 200 OK\r\n\r\n")(c); frozen(c) }}, checks.Critical, true},
		"later than 15 s":         {defaults, handlers{prompt, respondAfter(16*time.Second, okResponse)}, checks.Critical, false},
		"within three timeouts":   {checks.Spec{HTTP: url, Timeout: 8 * time.Second}, handlers{prompt, respondAfter(23*time.Second, okResponse)}, checks.Critical, true},
		"a late 503":              {defaults, handlers{prompt, respondAfter(8*time.Second, unavailableResponse)}, checks.Critical, false},
		"has never passed":        {defaults, handlers{late}, checks.Critical, false},
		"only presumed to pass":   {checks.Spec{HTTP: url, Initial: checks.Passing}, handlers{late}, checks.Critical, false},
		"a leader":                {checks.Spec{HTTP: url, Eager: true}, handlers{prompt, late}, checks.Critical, false},
		"late, then frozen":       {defaults, handlers{prompt, late, frozen}, checks.Critical, false},
		"late, then crashed":      {defaults, handlers{prompt, late, nil}, checks.Critical, false},
		"late, then recovered":    {defaults, handlers{prompt, late, prompt}, checks.Passing, false},
		"late, then still rising": {checks.Spec{HTTP: url, Rise: 50}, handlers{prompt, late, prompt}, checks.Critical, true},
	} {
		t.Run(name, func(t *testing.T) {
			withChecker(t, tt.spec, tt.handlers[0], func(c *checks.Checker, s *fakeTarget, _ *[]string) {
				for _, handler := range tt.handlers {
					s.set(handler)
					time.Sleep(2 * time.Minute)
				}
				st := webStatus(t, c)
				if slow := checks.OnlySlow(c.Statuses("web")); st.Health != tt.health || slow != tt.slow {
					t.Errorf("health = %s (%s), slow = %v; want %s, %v", st.Health, st.Output, slow, tt.health, tt.slow)
				}
			})
		})
	}
}

func TestServiceWithAnotherCriticalCheckIsNotSlow(t *testing.T) {
	late := checks.Status{Health: checks.Critical, Late: true}
	for health, want := range map[string]bool{checks.Passing: true, checks.Warning: true, checks.Critical: false} {
		if got := checks.OnlySlow([]checks.Status{late, {Health: health}}); got != want {
			t.Errorf("OnlySlow beside a check that is %s = %v, want %v", health, got, want)
		}
	}
}

func TestCheckKeepsOnlyOneTimedOutProbeOpen(t *testing.T) {
	spec := checks.Spec{HTTP: "http://127.0.0.1:8080/", Interval: time.Second}
	withChecker(t, spec, respondWith(okResponse), func(_ *checks.Checker, s *fakeTarget, _ *[]string) {
		time.Sleep(time.Second)
		var open atomic.Int32
		s.set(func(c net.Conn) {
			open.Add(1)
			defer open.Add(-1)
			_, _ = io.Copy(io.Discard, c)
		})
		var most int32
		for range 600 {
			time.Sleep(100 * time.Millisecond)
			most = max(most, open.Load())
		}
		if most != 2 {
			t.Errorf("a frozen target had up to %d connections, want 2: the current probe, and one that has timed out", most)
		}
	})
}

// A server without TLS redirects to HTTPS or refuses the Host header, from its start or after a deployment.
func TestCheckNamesARedirectToHTTPSOrARefusedHost(t *testing.T) {
	redirectTo := func(location string) func(net.Conn) {
		return func(c net.Conn) {
			r := bufio.NewReader(c)
			if start, _ := r.Peek(3); string(start) != "GET" { // like gunicorn, it waits for the end of a line
				_, _ = io.Copy(io.Discard, r)
			} else if _, err := http.ReadRequest(r); err == nil {
				_, _ = io.WriteString(c, "HTTP/1.1 301 Moved\r\nLocation: "+location+"\r\nContent-Length: 0\r\n\r\n")
			}
		}
	}
	refuse := func(code string) func(net.Conn) {
		return respondWith("HTTP/1.1 " + code + " No\r\nContent-Length: 0\r\n\r\n")
	}
	const proto, host = "add the header 'X-Forwarded-Proto: https'", "add the header 'Host: NAME'"
	for name, tt := range map[string]struct {
		serve       func(net.Conn)
		header      http.Header
		cause, hint string
	}{
		"same port":           {redirectTo("https://10.0.0.1:8080/"), nil, "redirected to HTTPS", proto},
		"same port, with it":  {redirectTo("https://10.0.0.1:8080/"), http.Header{"x-forwarded-proto": {"https"}}, "redirected to HTTPS", ""},
		"public name":         {redirectTo("https://shop.example/"), nil, "HTTP 301", proto},
		"another plain host":  {redirectTo("http://shop.example/"), nil, "HTTP 301", ""},
		"400":                 {refuse("400"), nil, "HTTP 400", host},
		"403":                 {refuse("403"), nil, "HTTP 403", host},
		"421":                 {refuse("421"), nil, "HTTP 421", host},
		"400, with the name":  {refuse("400"), http.Header{"Host": {"shop.example"}}, "HTTP 400", ""},
		"404 is not the name": {refuse("404"), nil, "HTTP 404", ""},
	} {
		for when, first := range map[string]func(net.Conn){"at once": tt.serve, "later": respondWith(okResponse)} {
			t.Run(name+" "+when, func(t *testing.T) {
				withChecker(t, checks.Spec{HTTP: "http://10.0.0.1:8080/", Header: tt.header}, first, func(c *checks.Checker, s *fakeTarget, _ *[]string) {
					time.Sleep(time.Second)
					s.set(tt.serve)
					time.Sleep(time.Minute)
					st := webStatus(t, c)
					hasHint := strings.Contains(st.Output, "add the header")
					if st.Cause != tt.cause || !strings.Contains(st.Output, tt.hint) || hasHint != (tt.hint != "") {
						t.Errorf("cause = %q, output = %q; want %q and the hint %q", st.Cause, st.Output, tt.cause, tt.hint)
					}
				})
			})
		}
	}
}
