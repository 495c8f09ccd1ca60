package checks_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/internal/app/checks"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// fakeTarget is an in-memory service to check. Its connection handler can be replaced.
type fakeTarget struct {
	mu    sync.Mutex
	serve func(net.Conn) // nil: connection refused
	dials []time.Time
	wg    sync.WaitGroup
}

func (s *fakeTarget) set(serve func(net.Conn)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.serve = serve
}

func (s *fakeTarget) dial(context.Context, string, string) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dials = append(s.dials, time.Now())
	serve := s.serve
	if serve == nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	a, b := net.Pipe()
	s.wg.Go(func() {
		defer b.Close()
		serve(b)
	})
	return a, nil
}

// respondWith returns a handler that reads a request and sends text verbatim.
func respondWith(text string) func(net.Conn) {
	return func(c net.Conn) {
		if _, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
			_, _ = io.WriteString(c, text)
		}
	}
}

const okResponse = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"

// withChecker runs test in a synctest bubble, with a Checker for one service called web.
func withChecker(t *testing.T, spec checks.Spec, serve func(net.Conn), test func(c *checks.Checker, s *fakeTarget, changes *[]string)) {
	t.Helper()
	testenv.Bubble(t, func(t *testing.T) {
		s := &fakeTarget{serve: serve}
		var mu sync.Mutex
		var changes []string
		var c *checks.Checker
		c = checks.Start(checks.Config{Dial: s.dial, OnChange: func(name string) {
			st, _ := c.Status(name)
			mu.Lock()
			defer mu.Unlock()
			changes = append(changes, st.Health)
		}})
		defer s.wg.Wait()
		defer c.Close()
		if err := c.Set("web", spec); err != nil {
			t.Fatal(err)
		}
		test(c, s, &changes)
	})
}

func webStatus(t *testing.T, c *checks.Checker) checks.Status {
	t.Helper()
	synctest.Wait()
	st, known := c.Status("web")
	if !known {
		t.Fatal("Status(web) reports no check, want one")
	}
	return st
}

func TestResponseDeterminesHealthAndOutput(t *testing.T) {
	httpSpec := checks.Spec{HTTP: "http://10.0.0.1:8080/healthz", Interval: time.Second, Timeout: 500 * time.Millisecond}
	for name, c := range map[string]struct {
		spec  checks.Spec
		serve func(net.Conn)
		want  string
		text  string
	}{
		"200":             {httpSpec, respondWith(okResponse), "passing", "answers 200"},
		"204":             {httpSpec, respondWith("HTTP/1.1 204 No Content\r\n\r\n"), "passing", "answers 204"},
		"429":             {httpSpec, respondWith("HTTP/1.1 429 Too Many Requests\r\nContent-Length: 0\r\n\r\n"), "warning", "answers 429"},
		"500":             {httpSpec, respondWith("HTTP/1.1 500 Oh\r\nContent-Length: 9\r\n\r\nsecret!!!"), "critical", "answers 500 Internal Server Error"},
		"redirect":        {httpSpec, respondWith("HTTP/1.1 302 Found\r\nLocation: http://secret.example/\r\nContent-Length: 0\r\n\r\n"), "critical", "same host and port only"},
		"redirect loop":   {httpSpec, respondWith("HTTP/1.1 302 Found\r\nLocation: /secret\r\n\r\n"), "critical", "too many redirects"},
		"stalled body":    {httpSpec, respondThenStall("HTTP/1.1 200 OK\r\n\r\n"), "passing", "answers 200 OK, but does not finish the body"},
		"stalled 503":     {httpSpec, respondThenStall("HTTP/1.1 503 Busy\r\n\r\n"), "critical", "answers 503"},
		"garbage":         {httpSpec, respondWith("SSH-2.0-OpenSSH_9.9\r\n"), "critical", "does not speak HTTP"},
		"hangs up":        {httpSpec, func(net.Conn) {}, "critical", "broke"},
		"refuses":         {httpSpec, nil, "critical", "connection refused"},
		"silent":          {httpSpec, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }, "critical", "no answer within 500ms"},
		"endless body":    {httpSpec, respondEndlessly("HTTP/1.1 200 OK\r\n\r\n"), "passing", "answers 200"},
		"endless headers": {httpSpec, respondEndlessly("HTTP/1.1 200 OK\r\n"), "critical", "broke before an answer"},
		"tcp":             {checks.Spec{TCP: "10.0.0.1:5432", Interval: time.Second}, func(net.Conn) {}, "passing", "accepts"},
		"tcp refuses":     {checks.Spec{TCP: "10.0.0.1:5432", Interval: time.Second}, nil, "critical", "connection refused"},
		"grpc garbage":    {checks.Spec{GRPC: "10.0.0.1:5432", Interval: time.Second}, respondEndlessly("hello"), "critical", ""},
		"grpc silent":     {checks.Spec{GRPC: "10.0.0.1:5432", Interval: time.Second}, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }, "critical", "no answer within 1s"},
	} {
		t.Run(name, func(t *testing.T) {
			withChecker(t, c.spec, c.serve, func(k *checks.Checker, _ *fakeTarget, _ *[]string) {
				time.Sleep(3 * time.Second)
				st := webStatus(t, k)
				if st.Health != c.want || !strings.Contains(st.Output, c.text) || strings.Contains(st.Output, "secret") {
					t.Errorf("health and output = %s, %q, want %s, %q", st.Health, st.Output, c.want, c.text)
				}
				if st.Checked.IsZero() {
					t.Error("Status.Checked is zero, want a completed probe")
				}
			})
		})
	}
}

// respondThenStall returns a handler that sends head and then nothing.
func respondThenStall(head string) func(net.Conn) {
	return func(c net.Conn) {
		respondWith(head)(c)
		_, _ = io.Copy(io.Discard, c)
	}
}

// respondEndlessly returns a handler that sends head and then endless header lines.
func respondEndlessly(head string) func(net.Conn) {
	return func(c net.Conn) {
		r := bufio.NewReader(c)
		_, _ = http.ReadRequest(r)
		go func() { _, _ = io.Copy(io.Discard, r) }()
		for s := head; ; s = "X-Filler: " + strings.Repeat("x", 1000) + "\r\n" {
			if _, err := io.WriteString(c, s); err != nil {
				return
			}
		}
	}
}

// The health worsens after Fall bad results and improves after Rise good ones, and each change is
// reported once.
func TestHealthChangesAtRiseAndFallThresholds(t *testing.T) {
	spec := checks.Spec{HTTP: "http://10.0.0.1/", Interval: time.Second, Rise: 2, Fall: 3}
	withChecker(t, spec, respondWith(okResponse), func(c *checks.Checker, s *fakeTarget, changes *[]string) {
		if st := webStatus(t, c); st.Health != "critical" {
			t.Errorf("health before the first result = %s, want critical", st.Health)
		}
		time.Sleep(time.Second)
		if st := webStatus(t, c); st.Health != "passing" {
			t.Fatalf("health after the first good result = %s, want passing", st.Health)
		}
		count := func() int { s.mu.Lock(); defer s.mu.Unlock(); return len(s.dials) }
		until := func(want string) int {
			before := count()
			for range 1000 {
				if st := webStatus(t, c); st.Health == want {
					return count() - before
				}
				time.Sleep(10 * time.Millisecond)
			}
			t.Fatalf("the health did not become %s within 10s", want)
			return 0
		}
		s.set(nil)
		if n := until("critical"); n != 3 {
			t.Errorf("the check became critical after %d failed probes, want 3", n)
		}
		s.set(respondWith(okResponse))
		if n := until("passing"); n != 2 {
			t.Errorf("the check became passing after %d successful probes, want 2", n)
		}
		// A good result after two bad ones resets the count.
		for range 3 {
			s.set(nil)
			for before := count(); count() < before+2; time.Sleep(10 * time.Millisecond) {
			}
			s.set(respondWith(okResponse))
			for before := count(); count() < before+1; time.Sleep(10 * time.Millisecond) {
			}
		}
		if st := webStatus(t, c); st.Health != "passing" {
			t.Errorf("health without three consecutive failures = %s, want passing", st.Health)
		}
		if got := fmt.Sprint(*changes); got != "[passing critical passing]" {
			t.Errorf("OnChange calls = %v, want [passing critical passing]", got)
		}
	})
}

func TestIntervalIsJittered(t *testing.T) {
	spec := checks.Spec{TCP: "10.0.0.1:1", Interval: 10 * time.Second}
	withChecker(t, spec, func(net.Conn) {}, func(c *checks.Checker, s *fakeTarget, _ *[]string) {
		time.Sleep(10 * time.Minute)
		synctest.Wait()
		seen := map[time.Duration]bool{}
		for i := 1; i < len(s.dials); i++ {
			d := s.dials[i].Sub(s.dials[i-1])
			seen[d] = true
			if d < 9*time.Second || d > 11*time.Second {
				t.Errorf("%v between two checks, want 9s to 11s", d)
			}
		}
		if len(s.dials) < 50 || len(seen) < len(s.dials)/2 {
			t.Errorf("%d checks at %d different intervals, want at least 50 checks, with mostly different intervals", len(s.dials), len(seen))
		}
	})
}

func TestTTLCheckFailsWithoutReports(t *testing.T) {
	withChecker(t, checks.Spec{TTL: 30 * time.Second}, nil, func(c *checks.Checker, _ *fakeTarget, changes *[]string) {
		if st := webStatus(t, c); st.Health != "critical" || st.Output != "no report yet" {
			t.Errorf("status before any report = %+v, want critical with no report yet", st)
		}
		for range 10 {
			if err := c.Report("web", checks.Passing, "fine"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(29 * time.Second)
			if st := webStatus(t, c); st.Health != "passing" || st.Output != "fine" {
				t.Fatalf("status 29s after a report = %+v, want passing with its output", st)
			}
		}
		time.Sleep(time.Second)
		if st := webStatus(t, c); st.Health != "critical" || st.Output != "no report for 30s" {
			t.Errorf("status 30s after a report = %+v, want critical with no report for 30s", st)
		}
		if err := c.Report("web", checks.Warning, "queue is long"); err != nil {
			t.Fatal(err)
		}
		if st := webStatus(t, c); st.Health != "warning" {
			t.Errorf("status after a warning report = %+v, want warning", st)
		}
		if got := fmt.Sprint(*changes); got != "[passing critical warning]" {
			t.Errorf("OnChange calls = %v, want [passing critical warning]", got)
		}
		if err := c.Report("db", checks.Passing, ""); err != checks.ErrUnknown {
			t.Errorf("Report(unknown service) = %v, want ErrUnknown", err)
		}
		if err := c.Set("tcp", checks.Spec{TCP: "10.0.0.1:1"}); err != nil {
			t.Fatal(err)
		}
		if err := c.Report("tcp", checks.Passing, ""); err != checks.ErrNotTTL {
			t.Errorf("Report(TCP check) = %v, want ErrNotTTL", err)
		}
	})
}

// A hundred unresponsive targets do not delay another check, and a removed check has no status.
func TestSilentTargetsDelayNoOtherCheck(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		web := &fakeTarget{serve: func(net.Conn) {}}
		var changed sync.Map
		c := checks.Start(checks.Config{
			Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr == "10.0.0.2:80" {
					return web.dial(ctx, network, addr)
				}
				<-ctx.Done()
				return nil, ctx.Err()
			},
			OnChange: func(name string) {
				_, repeated := changed.LoadOrStore(name, true)
				if name != "web" && repeated {
					t.Errorf("OnChange was called again for %s, want one call for its first cause", name)
				}
			},
		})
		for i := range 100 {
			if err := c.Set(fmt.Sprintf("s%d", i), checks.Spec{TCP: "10.0.0.1:1", Interval: time.Second, Timeout: time.Minute}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Minute)
		if err := c.Set("web", checks.Spec{TCP: "10.0.0.2:80", Interval: time.Second, Fall: 3}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if st := webStatus(t, c); st.Health != checks.Passing {
			t.Errorf("status after 1s = %+v, want passing", st)
		}
		web.set(nil)
		time.Sleep(5 * time.Second)
		if st := webStatus(t, c); st.Health != checks.Critical {
			t.Errorf("status 5s after the target stopped = %+v, want critical", st)
		}
		_ = c.Set("s1")
		if _, known := c.Status("s1"); known {
			t.Error("service \"s1\" still has a status after its check was removed")
		}
		c.Close()
		c.Close()
		web.wg.Wait()
	})
}

func TestSetResetsHealthOnlyForANewTarget(t *testing.T) {
	spec := checks.Spec{TCP: "10.0.0.1:1", Interval: time.Second}
	withChecker(t, spec, func(net.Conn) {}, func(c *checks.Checker, _ *fakeTarget, _ *[]string) {
		time.Sleep(time.Second)
		if err := c.Set("web", spec); err != nil {
			t.Fatal(err)
		}
		if st := webStatus(t, c); st.Health != "passing" {
			t.Errorf("health after Set with the same spec = %s, want passing", st.Health)
		}
		spec.TCP = "10.0.0.1:2"
		if err := c.Set("web", spec); err != nil {
			t.Fatal(err)
		}
		if st := webStatus(t, c); st.Health != "critical" || st.Target != "10.0.0.1:2" {
			t.Errorf("status after Set with a new target = %+v, want critical for 10.0.0.1:2", st)
		}
	})
}

// A service keeps its health when its check is changed. Otherwise a reload on all hosts at once
// would leave no healthy instance until the first results.
func TestChangedCheckKeepsTheHealth(t *testing.T) {
	http := checks.Spec{HTTP: "http://10.0.0.1:80/healthz", Interval: time.Second}
	withChecker(t, http, respondWith(okResponse), func(c *checks.Checker, s *fakeTarget, changes *[]string) {
		time.Sleep(time.Second)
		set := func(spec checks.Spec, want string) {
			t.Helper()
			if err := c.Set("web", spec); err != nil {
				t.Fatal(err)
			}
			if st := webStatus(t, c); st.Health != want || st.Target != spec.Target() {
				t.Errorf("status after Set(%+v) = %+v, want %s", spec, st, want)
			}
		}
		http.Interval = 2 * time.Second
		set(http, "passing")
		http.HTTP = "http://10.0.0.1:80/ready"
		set(http, "passing")
		s.set(nil)
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if got := fmt.Sprint(*changes); got != "[passing critical]" {
			t.Errorf("OnChange calls = %v, want [passing critical]", got)
		}
		// An unhealthy service recovers with the first good result of the new check.
		s.set(respondWith(okResponse))
		http.Interval = time.Minute
		set(http, "critical")
		time.Sleep(time.Second)
		set(http, "passing")
	})
	// A changed check does not inherit the health of a healthier check of the same service.
	withChecker(t, checks.Spec{TCP: "10.0.0.1:80", Interval: time.Second}, respondWith("HTTP/1.1 503 Busy\r\n\r\n"), func(c *checks.Checker, _ *fakeTarget, _ *[]string) {
		tcp := checks.Spec{TCP: "10.0.0.1:80", Interval: time.Second}
		for _, every := range []time.Duration{time.Second, 2 * time.Second} {
			http := checks.Spec{HTTP: "http://10.0.0.1:80/ready", Interval: every, Fall: 3}
			if err := c.Set("web", tcp, http); err != nil {
				t.Fatal(err)
			}
			for range 10 {
				time.Sleep(time.Second)
				if st := webStatus(t, c); st.Health != "critical" {
					t.Fatalf("health with a failing HTTP check every %v = %s, want critical", every, st.Health)
				}
			}
		}
	})
	withChecker(t, checks.Spec{TTL: 30 * time.Second}, nil, func(c *checks.Checker, _ *fakeTarget, _ *[]string) {
		if err := c.Report("web", checks.Passing, "fine"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		if err := c.Set("web", checks.Spec{TTL: time.Minute}); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"passing", "critical"} { // expires a minute after the last report
			time.Sleep(39*time.Second + 500*time.Millisecond)
			if st := webStatus(t, c); st.Health != want {
				t.Errorf("status after changing the TTL = %+v, want %s", st, want)
			}
		}
	})
}

// The worst of several checks counts, and a report applies only to the TTL checks.
func TestWorstCheckDeterminesHealth(t *testing.T) {
	tcp := checks.Spec{TCP: "10.0.0.1:1", Interval: time.Second, Rise: 1, Fall: 1}
	ttl := checks.Spec{TTL: 10 * time.Second}
	withChecker(t, tcp, func(net.Conn) {}, func(c *checks.Checker, s *fakeTarget, _ *[]string) {
		time.Sleep(time.Second)
		if err := c.Set("web", tcp, ttl); err != nil {
			t.Fatal(err)
		}
		want := func(health, kind string) {
			t.Helper()
			synctest.Wait()
			if st, _ := c.Status("web"); st.Health != health || st.Kind != kind {
				t.Errorf("health = %s from the %s check, want %s from the %s check", st.Health, st.Kind, health, kind)
			}
		}
		want("critical", "ttl")
		if all := c.Statuses("web"); len(all) != 2 || all[0].Health != "passing" {
			t.Errorf("Statuses() = %+v, want two, with the unchanged TCP check still passing", all)
		}
		if err := c.Report("web", "warning", "busy"); err != nil {
			t.Fatal(err)
		}
		want("warning", "ttl")
		s.set(nil)
		time.Sleep(2 * time.Second)
		want("critical", "tcp")
		if err := c.Set("web", ttl); err != nil {
			t.Fatal(err)
		}
		want("warning", "ttl")
	})
}

// A report can target a single TTL check. A report restored after a restart keeps its original
// expiry.
func TestReportingOrRestoringOneTTLCheckLeavesOthersUnchanged(t *testing.T) {
	first := checks.Spec{TTL: time.Minute, ID: "a", Initial: checks.Passing}
	withChecker(t, first, nil, func(c *checks.Checker, _ *fakeTarget, _ *[]string) {
		want := func(when, want string) {
			t.Helper()
			synctest.Wait()
			if all := c.Statuses("web"); all[0].Health+" "+all[1].Health != want {
				t.Errorf("%s: Statuses() = %+v, want %s", when, all, want)
			}
		}
		if err := c.Set("web", first, checks.Spec{TTL: time.Minute, ID: "b"}); err != nil {
			t.Fatal(err)
		}
		want("at first", "passing critical")
		c.Restore("web", 1, checks.Passing, "", time.Now().Add(-time.Minute))
		c.Restore("web", 1, checks.Passing, "", time.Now().Add(time.Second))
		want("after a lapsed report and one from the future", "passing critical")
		c.Restore("web", 1, checks.Warning, "", time.Now().Add(-40*time.Second))
		c.Restore("web", 1, checks.Passing, "", time.Now().Add(-50*time.Second))
		time.Sleep(19 * time.Second)
		want("59 s after the restored report", "passing warning")
		time.Sleep(time.Second)
		want("60 s after the restored report", "passing critical")
		if err := c.ReportOne("web", 1, checks.Passing, ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(40 * time.Second)
		want("when the initial health has lapsed", "critical passing")
		if err := c.ReportOne("web", 2, checks.Passing, ""); err != checks.ErrUnknown {
			t.Errorf("ReportOne(index out of range) = %v, want ErrUnknown", err)
		}
	})
}

// If a service is unhealthy from the start, the reason is logged once.
func TestFirstResultIsLogged(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		var log bytes.Buffer
		c := checks.Start(checks.Config{Dial: new(fakeTarget).dial, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
		if err := c.Set("web", checks.Spec{TCP: "10.0.0.1:5432", Interval: time.Second}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		c.Close()
		if n := strings.Count(log.String(), "connection refused"); n != 1 {
			t.Errorf("the failure was logged %d times, want once:\n%s", n, log.String())
		}
	})
}
