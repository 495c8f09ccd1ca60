package httpapi_test

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/httpapi"
	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/internal/testkit/seeds"
)

// A permission is one of the access levels described in `peer help security`.
type permission int

const (
	mayProbe permission = iota
	mayRead
	mayUse
	mayOperate
)

// FuzzRequest sends arbitrary requests without the token. The agent must not panic, must explain
// each error, and must not exceed the caller's permissions.
func FuzzRequest(f *testing.F) {
	token := []byte(rand.Text())
	group := new(4343)
	callers := []struct {
		socket bool
		policy httpserver.Policy
		may    permission
	}{
		{false, httpserver.Policy{Access: access.Policy{Open: true}}, mayOperate},
		{false, httpserver.Policy{}, mayUse},
		{false, httpserver.Policy{Access: access.Policy{UserGroup: group}}, mayRead},
		{false, httpserver.Policy{Token: token}, mayProbe},
		{true, httpserver.Policy{Token: token}, mayUse},
		{true, httpserver.Policy{Access: access.Policy{OperatorGroup: group, UserGroup: group}}, mayRead},
	}
	a := &spyAgent{fakeAgent: newFakeAgent()}
	a.services = twoServices()
	a.emit(api.EventJoined, "b joined")
	var servers []*httpapi.Server
	for i, c := range callers {
		all := toAgent(a)
		all.Process = a
		s, err := httpapi.Start(httpserver.Config{TCP: newMemListener(), Policy: c.policy}, all)
		if err != nil {
			f.Fatal(err)
		}
		f.Cleanup(func() { _ = s.Close(context.Background()) })
		servers = append(servers, s)
		for _, r := range seedRequests() {
			f.Add(uint8(i), r[0], r[1])
		}
	}
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, who uint8, head, body string) {
		i := int(who) % len(callers)
		r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(fmt.Sprintf("%s\nContent-Length: %d\n\n%s", head, len(body), body))))
		if err != nil {
			return // net/http refuses it
		}
		may := callers[i].may
		if reads := r.Method == http.MethodGet || r.Method == http.MethodHead; !callers[i].socket && isFromForeignPage(r, reads) {
			may = min(may, mayRead)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Millisecond) // ends streams and waits
		defer cancel()
		w := deadlineRecorder{httptest.NewRecorder()}
		a.needed = mayProbe
		servers[i].ServeAs(w, r.WithContext(ctx), access.Caller{HasUID: callers[i].socket, UID: max(os.Geteuid(), 0) + 1}, callers[i].socket)

		var p api.Problem
		switch probe := r.URL.Path == "/livez" || r.URL.Path == "/readyz"; {
		case a.needed > may, w.Code < 400 && may == mayProbe && !probe:
			t.Errorf("caller %d was served without permission: request %q, body %q, status %d", i, head, body, w.Code)
		case w.Code == http.StatusInternalServerError:
			t.Errorf("caller %d: request %q with body %q returned 500 %s, want no internal error", i, head, body, w.Body)
		case w.Header().Get("Content-Type") == "application/problem+json" && (json.Unmarshal(w.Body.Bytes(), &p) != nil || p.Detail == ""):
			t.Errorf("caller %d: request %q with body %q returned %d %s, want a valid api.Problem with a Detail", i, head, body, w.Code, w.Body)
		}
	})
}

// isFromForeignPage reports whether a page on another site could have made a browser send r.
func isFromForeignPage(r *http.Request, reads bool) bool {
	if origin := r.Header.Get("Origin"); origin != "" {
		if u, err := url.Parse(origin); err != nil || !strings.EqualFold(u.Host, r.Host) {
			return true
		}
	} else if !reads && r.Header.Get("Sec-Fetch-Site") == "cross-site" {
		return true
	}
	// A browser sends a CORS preflight before a DELETE, and the agent never approves it.
	return !reads && r.Method != http.MethodDelete && !strings.Contains(strings.ToLower(r.Header.Get("Content-Type")), "application/json")
}

// seedRequests returns the head and the body of a valid request for each route, and of some
// odd requests.
func seedRequests() (out [][2]string) {
	add := func(line, body string, headers ...string) {
		headers = append(headers, "Host: localhost", "Content-Type: application/json")
		out = append(out, [2]string{line + " HTTP/1.1\n" + strings.Join(headers, "\n"), body})
	}
	bodies := map[string]string{
		"POST /v1/next/report":           `{"name":"b","ok":true}`,
		"POST /v1/services/web/outcomes": `{"instances":[{"node":"b","id":"web","requests":3}]}`,
		"PUT /v1/services/web":           `{"port":80}`,
		"PUT /v1/services/web/load":      `{"load":0.5}`,
		"POST /v1/services/web/hold":     `{"port":80}`,
		"POST /v1/services/web/release":  `{"lease":"x"}`,
		"PUT /v1/services/web/drain":     `{"draining":true}`,
		"PUT /v1/drain":                  `{"draining":true}`,
		"PATCH /v1/tags":                 `{"set":{"a":"b"}}`,
		"POST /v1/locks/web/renew":       `{"lease":"x"}`,
		"POST /v1/locks/web/release":     `{"lease":"x"}`,
		"DELETE /v1/locks/web":           `{"lease":"x"}`,
		"POST /v1/events":                `{"name":"deploy"}`,
		"POST /v1/events/wait":           `{"name":"deploy","wait_ms":1}`,
		"POST /v1/events/answer":         `{"id":"1.1","handler":"h"}`,
		"POST /v1/join":                  `{"addrs":["10.0.0.2"]}`,
		"POST /v1/keyring":               `{"op":"rotate"}`,
		"PUT /v1/log-level":              `{"level":"info"}`,
	}
	variable := regexp.MustCompile(`\{[a-z.]*\}`)
	for _, pattern := range slices.Sorted(maps.Keys(httpapi.RouteLevels())) {
		line := variable.ReplaceAllString(strings.TrimSuffix(pattern, "{$}"), "web")
		add(line, bodies[line])
	}
	add("DELETE /v1/locks/%2F?force=true", "")
	add("POST /v1/locks/../hold", `{"ttl_ms":1000}`)
	add("POST /v1/locks/../../v1/leave", "")
	add("POST /livez/../v1/leave", "")
	add("POST /v1/leave", "", "Authorization: Bearer x")
	add("POST /v1/leave", "", "Authorization: Basic eDp4")
	add("POST /v1/leave", "", "Origin: http://evil.example")
	add("POST /v1/leave", "", "Origin: http://localhost", "Sec-Fetch-Site: same-origin")
	add("POST /v1/leave", "", "Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: document")
	add("POST /v1/leave", "", "Content-Type: text/plain")
	add("GET /v1/events?since=0", "", "Accept: text/event-stream", "Last-Event-ID: this.1")
	add("GET /v1/next?service=web&count=2", "", "Accept: text/plain;q=0.9, */*")
	add("GET /v1/members?index=4&wait=1m", "")
	add("HEAD /metrics", "", "Accept: application/openmetrics-text", "Accept-Encoding: gzip")
	return out
}

// deadlineRecorder is a recorder that accepts deadlines, as a connection does.
type deadlineRecorder struct{ *httptest.ResponseRecorder }

func (deadlineRecorder) SetWriteDeadline(time.Time) error { return nil }

// spyAgent is an agent that changes nothing. It records the highest permission that the calls to
// it require.
type spyAgent struct {
	*fakeAgent
	needed permission
}

func (a *spyAgent) recordPermission(r permission) error {
	a.needed = max(a.needed, r)
	return nil
}

func (a *spyAgent) Report(api.NextReport) error               { return a.recordPermission(mayRead) }
func (a *spyAgent) ReportOutcomes(string, api.Outcomes) error { return a.recordPermission(mayRead) }

func (a *spyAgent) Register(context.Context, string, api.Registration) error {
	return a.recordPermission(mayUse)
}

func (a *spyAgent) Deregister(context.Context, string) error { return a.recordPermission(mayUse) }

func (a *spyAgent) Hold(_ context.Context, name string, _ api.Registration, confirm func(id, lease string) error) error {
	if err := a.recordPermission(mayUse); err != nil {
		return err
	}
	return confirm(name, "secret")
}

func (a *spyAgent) Release(string, string) { _ = a.recordPermission(mayUse) }

func (a *spyAgent) ReportCheck(context.Context, string, api.PassRequest) error {
	return a.recordPermission(mayUse)
}

func (a *spyAgent) ReportLoad(context.Context, string, api.LoadRequest) error {
	return a.recordPermission(mayUse)
}

func (a *spyAgent) AcquireLock(context.Context, string, api.LockRequest) (api.Lease, error) {
	return api.Lease{}, a.recordPermission(mayUse)
}

func (a *spyAgent) RenewLock(context.Context, string, api.LeaseRequest) (api.Lease, error) {
	return api.Lease{}, a.recordPermission(mayUse)
}

func (a *spyAgent) ReleaseLock(context.Context, string, api.LeaseRequest) (api.Released, error) {
	return api.Released{}, a.recordPermission(mayUse)
}

func (a *spyAgent) HoldLock(_ context.Context, _ string, _ api.LockRequest, tell func(api.HoldEvent) error) error {
	_ = tell(api.HoldEvent{}) // a recorder does not fail
	return a.recordPermission(mayUse)
}

func (a *spyAgent) ForceReleaseLock(context.Context, string) (api.Released, error) {
	return api.Released{}, a.recordPermission(mayOperate)
}

func (a *spyAgent) ChangeTags(context.Context, api.TagsRequest) (api.Tags, error) {
	return api.Tags{}, a.recordPermission(mayOperate)
}

func (a *spyAgent) Drain(context.Context, string, api.DrainRequest) (api.Drain, error) {
	return api.Drain{}, a.recordPermission(mayOperate)
}

func (a *spyAgent) Send(context.Context, api.SendRequest) (api.Sent, error) {
	return api.Sent{}, a.recordPermission(mayOperate)
}

func (a *spyAgent) Join(_ context.Context, addrs []string) api.JoinResult {
	_ = a.recordPermission(mayOperate)
	return api.JoinResult{Joined: addrs}
}

func (a *spyAgent) ChangeKeyring(context.Context, api.KeyringRequest) (api.Keyring, error) {
	return api.Keyring{}, a.recordPermission(mayOperate)
}

func (a *spyAgent) Forget(string) (api.Forgotten, error) {
	return api.Forgotten{}, a.recordPermission(mayOperate)
}
func (a *spyAgent) Leave() error { return a.recordPermission(mayOperate) }

func (a *spyAgent) Reload(context.Context) (api.Reload, error) {
	return api.Reload{}, a.recordPermission(mayOperate)
}

func (a *spyAgent) SetLogLevel(l api.LogLevel) (api.LogLevel, error) {
	return l, a.recordPermission(mayOperate)
}

func (a *spyAgent) SettingsYAML() ([]byte, error) { return nil, a.recordPermission(mayOperate) }

func (a *spyAgent) LogsChanged(context.Context, uint64) error { return a.recordPermission(mayOperate) }
func (a *spyAgent) ProfilingEnabled() bool                    { return false }

func (a *spyAgent) Settings() api.Settings {
	_ = a.recordPermission(mayOperate)
	return api.Settings{}
}

func (a *spyAgent) Logs(uint64) ([]api.LogLine, uint64) {
	_ = a.recordPermission(mayOperate)
	return nil, 0
}
