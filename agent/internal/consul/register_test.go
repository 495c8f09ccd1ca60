package consul_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/consul"
	"github.com/peerhq/peer/agent/internal/registry"
	"github.com/peerhq/peer/internal/app/checks"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// testHost serves the Consul API from a registry, as one host of a larger cluster. Its health
// checks never open a connection.
type testHost struct {
	*registry.Registry
	api http.Handler
	log bytes.Buffer
}

func newTestHost(t *testing.T) *testHost {
	h := &testHost{Registry: registry.Open(registry.Config{Logger: hclog.NewNullLogger(), Dial: noDial})}
	t.Cleanup(func() { h.Checks().Close() })
	h.api = consul.New(newFakeSource(), consul.WriteHandler{Registry: h.Registry, Logger: hclog.New(&hclog.LoggerOptions{Output: &h.log})}, unlimitedWaiting).Handler
	return h
}

// put sends a PUT request and returns the response's status and body.
func (h *testHost) put(path, body string) string {
	w := httptest.NewRecorder()
	h.api.ServeHTTP(w, httptest.NewRequest(http.MethodPut, "/v1/agent/"+path, strings.NewReader(body)))
	return fmt.Sprint(w.Code, " ", w.Body)
}

func TestChecksHaveConsulsDefaults(t *testing.T) {
	const s = time.Second
	for check, want := range map[string]checks.Spec{
		`{"TTL":"5s","Timeout":"1s","Method":"GET","TLSSkipVerify":true,"SuccessBeforePassing":2}`: {TTL: 5 * s},
		`{"ttl":5000000000,"status":"passing","deregister_critical_service_after":"5s"}`:           {TTL: 5 * s, Initial: "passing", ExpireAfter: 60 * s},
		`{"HTTP":"http://:80/a","Interval":"1s","ServiceID":"web"}`:                                {HTTP: "http://localhost:80/a", Interval: s, Timeout: 10 * s, Rise: 1, Fall: 1},
		`{"TCP":":80","Interval":"10ms"}`:                                                          {TCP: "localhost:80", Interval: s, Timeout: 10 * s, Rise: 1, Fall: 1},
		`{"GRPC":"a:1/b","GRPCUseTLS":true,"TLSServerName":"c","Interval":"5s","Timeout":"2s","SuccessBeforePassing":2,"FailuresBeforeCritical":4}`: {
			GRPC: "a:1/b", GRPCUseTLS: true, TLSServerName: "c", Interval: 5 * s, Timeout: 2 * s, Rise: 2, Fall: 4,
		},
		`{"HTTP":"http://u:p@a/b","Header":{"X_y":["1"],"None":[]},"TLSServerName":"c","GRPCUseTLS":true,"DisableRedirects":true,"Interval":"5s"}`: {
			HTTP: "http://a/b", Header: http.Header{"Authorization": {"Basic dTpw"}, "X_y": {"1"}}, DisableRedirects: true,
			Interval: 5 * s, Timeout: 10 * s, Rise: 1, Fall: 1,
		},
	} {
		h := newTestHost(t)
		answer := h.put("service/register", `{"Name":"web","Port":80,"Check":`+check+`}`)
		want.ID = "service:web"
		if got, _ := h.Service("web"); !reflect.DeepEqual(got.Checks, []checks.Spec{want}) {
			t.Errorf("registering the check %s returned %s\ngot checks %+v\nwant %+v", check, answer, got.Checks, want)
		}
	}
}

func TestLongCheckDurationsAreClampedInAPIButNotInFiles(t *testing.T) {
	h := newTestHost(t)
	for range 2 {
		h.put("service/register", `{"Name":"web","Port":80,"Check":{"TCP":":80","Interval":"15s","Timeout":"90s"}}`)
		h.put("check/register", `{"Name":"slow","ServiceID":"web","TCP":":80","Interval":"2h"}`)
	}
	s, _ := h.Service("web")
	var durations []time.Duration
	for _, c := range s.Checks {
		durations = append(durations, c.Interval, c.Timeout)
	}
	if got, want := fmt.Sprint(durations), "[15s 1m0s 1h0m0s 10s]"; got != want {
		t.Errorf("intervals and timeouts = %s, want %s", got, want)
	}
	h.expectLogged(t, "timeout from 1m30s to 1m0s", 1)
	h.expectLogged(t, "interval from 2h0m0s to 1h0m0s", 1)

	s, _, err := consul.ServiceFromFile(map[string]any{"name": "web", "check": map[string]any{"tcp": ":80", "interval": "2h"}})
	if err != nil || s.Checks[0].Interval != 2*time.Hour {
		t.Errorf("ServiceFromFile = %+v, %v; want the interval unchanged", s, err)
	}
}

func TestExcessiveWeightIsLoweredWithAWarning(t *testing.T) {
	h := newTestHost(t)
	for _, weight := range []int{1000, 1001, 10000} {
		response := h.put("service/register", fmt.Sprintf(`{"Name":"web%d","Port":80,"Weights":{"Passing":%[1]d,"Warning":1}}`, weight))
		if s, _ := h.Service(fmt.Sprint("web", weight)); s.Weight != 1000 {
			t.Errorf("weight %d: response %q, registered with weight %d; want 1000", weight, response, s.Weight)
		}
	}
	h.expectLogged(t, "weight from 1000 ", 0)
	h.expectLogged(t, "weight from 1001 to 1000", 1)
}

// refusedRegistrations maps fragments of invalid registrations to the expected error text.
var refusedRegistrations = map[string]string{
	`"Checks":[{"TTL":"1h"},{"ScriptArgs":["true"],"Interval":"1s"}]`: "ScriptArgs is not supported: the agent runs no commands; use",
	`"check":{"script":"true","interval":"1s"}`:                       "runs no commands",
	`"check":{"docker_container_id":"1","shell":"sh"}`:                "runs no commands",
	`"Connect":{"SidecarService":{}}`:                                 "no service mesh",
	`"Check":{"UDP":"a:1","Interval":"1s"}`:                           "use an HTTP, TCP or GRPC check",
	`"Namespace":"team"`:                                              "only the default one",
	`"Checks":[{"TTL":"1h"},{"TTL":"1ms"}]`:                           "ttl 1ms: want 1s",
	`"Check":{"TTL":"1h","Intervall":"1s"}`:                           `unknown field "Intervall"`,
	`"Check":"ttl"`:                                                   "want a JSON object",
	`"Port":65536`:                                                    "65536",
}

func TestRefusedRegistrationChangesNothing(t *testing.T) {
	h := newTestHost(t)
	h.put("service/register", `{"Name":"web","Port":80,"Check":{"TTL":"1h"}}`)
	before := h.Services()
	for rest, want := range refusedRegistrations {
		if got := h.put("service/register", `{"Name":"web","Port":81,`+rest+`}`); !strings.HasPrefix(got, "400 ") || !strings.Contains(got, want) {
			t.Errorf("PUT service/register with %s = %s, want a 400 containing %q", rest, got, want)
		}
		if after := h.Services(); len(after) != 1 || !reflect.DeepEqual(after, before) {
			t.Fatalf("after the rejected registration with %s: services = %+v, want them unchanged", rest, after)
		}
	}
}

// The number of checks is validated first, so an invalid check beyond the limit is never parsed.
func TestCheckCountIsValidatedBeforeParsing(t *testing.T) {
	for n, want := range map[int]string{16: "runs no commands", 17: "18 checks, but the limit is 16"} {
		body := `{"Name":"web","Port":80,"Checks":[` + strings.Repeat(`{"TTL":"1h"},`, n) + `{"Script":"true"}]}`
		if got := newTestHost(t).put("service/register", body); !strings.HasPrefix(got, "400 ") || !strings.Contains(got, want) {
			t.Errorf("after %d checks: got %s, want 400 with %q", n, got, want)
		}
	}
}

// Invalid TaggedAddresses are ignored rather than rejected, because v0.3.0 accepted them.
func TestInvalidTaggedAddressesAreIgnored(t *testing.T) {
	for _, tagged := range []string{`{"wan":"a"}`, `{"wan":{"Port":65536}}`, `{"":{"Port":1}}`, `{"wan":{"Address":"a\nb"}}`} {
		h := newTestHost(t)
		got := h.put("service/register", `{"Name":"web","Port":80,"TaggedAddresses":`+tagged+`}`)
		if s, _ := h.Service("web"); got != "200 " || s.TaggedAddresses != nil || !strings.Contains(h.log.String(), "TaggedAddresses") {
			t.Errorf("registering TaggedAddresses %s: response %s, service %+v, log %s; want 200, and the addresses dropped and logged", tagged, got, s, &h.log)
		}
	}
}

func TestUnusualNotesAndLongReasonsAreAccepted(t *testing.T) {
	h := newTestHost(t)
	h.put("service/register", `{"Name":"web","Port":80,"Check":{"TTL":"1h"}}`)
	got := h.put("check/pass/service:web?note=load=1;5", "")
	if st, _ := h.Checks().Status("web"); got != "200 " || st.Output != "load=1;5" {
		t.Errorf(`PUT check/pass with a semicolon in the note: response %s, check status %+v; want 200 and Output "load=1;5"`, got, st)
	}
	fits := strings.Repeat("x", 199)
	got = h.put("service/maintenance/web?enable=true&reason="+fits+"%C3%BCber", "")
	if s, _ := h.Service("web"); got != "200 " || !s.Draining || s.DrainReason != fits {
		t.Errorf("PUT service/maintenance with a long reason: response %s, service %+v; want 200 and a drained service with the reason truncated to 199 bytes", got, s)
	}
}

func TestRemoteWriteRequiresOperatorOrInsecureMode(t *testing.T) {
	for _, tt := range []struct {
		from     string
		level    access.Level
		insecure bool
		want     int
	}{
		{"[::1]:1", access.Use, false, 200},
		{"192.0.2.1:1", access.Use, false, 403},
		{"192.0.2.1:1", access.Use, true, 200},
		{"192.0.2.1:1", access.Operate, false, 200},
	} {
		ctx := access.WithCaller(t.Context(), access.Caller{Level: tt.level})
		w := httptest.NewRecorder()
		r := httptest.NewRequestWithContext(ctx, http.MethodPut, "/v1/agent/service/register", strings.NewReader(`{"Name":"a","Port":1}`))
		r.RemoteAddr = tt.from
		consul.New(newFakeSource(), consul.WriteHandler{Registry: newTestHost(t).Registry, Insecure: tt.insecure}, unlimitedWaiting).Handler.ServeHTTP(w, r)
		if w.Code != tt.want {
			t.Errorf("%+v: PUT service/register = %d %s, want status %d", tt, w.Code, w.Body, tt.want)
		}
	}
}

// Fields that the agent changes or ignores are logged once.
func TestChangedOrIgnoredFieldsAreLoggedOnce(t *testing.T) {
	h := newTestHost(t)
	for range 2 {
		h.put("service/register", `{"Name":"web","Port":80,"Address":"localhost","EnableTagOverride":true,"Token":"secret","Connect":{"Native":false}}`)
	}
	log := h.log.String()
	if s, _ := h.Service("web"); !s.Local || strings.Count(log, "on this host only") != 1 || strings.Count(log, "EnableTagOverride, Token") != 1 || strings.Contains(log, "secret") {
		t.Errorf("service = %+v, log = %s; want a local service, each change logged once, and no token", s, log)
	}
}

// Any body is either registered in full or rejected with a one-line error.
func FuzzRegister(f *testing.F) {
	f.Add(`{"Name":"web","Port":80,"Tags":[""],"Checks":[{"CheckID":"a","TTL":"1h"},{"HTTP":"http://u@a","Interval":1}]}`)
	for rest := range refusedRegistrations {
		f.Add(`{"Name":"web","Port":81,` + rest + `}`)
	}
	f.Fuzz(func(t *testing.T, body string) {
		testenv.Bubble(t, func(t *testing.T) {
			h := newTestHost(t)
			got := h.put("service/register", body)
			services := h.Services()
			whole := got == "200 " && len(services) == 1 && len(h.Checks().Statuses(services[0].Key())) == len(services[0].Checks)
			if !whole && (!strings.HasPrefix(got, "400 ") || strings.Count(got, "\n") != 1 || len(services) > 0) {
				t.Errorf("PUT service/register = %q, registered services = %+v; want either 200 and one complete service, or a one-line 400 and no service", got, services)
			}
		})
	})
}

func noDial(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }

func TestMaskedURLDoesNotReplaceTheRealOne(t *testing.T) {
	const (
		service = `{"Name":"web","Port":80,"Check":{"HTTP":"http://localhost/?token=%s","Interval":"5s"}}`
		check   = `{"Name":"service:web","ServiceID":"web","HTTP":"http://localhost/?token=%s","Interval":"5s"}`
	)
	for path, body := range map[string]string{
		"service/register":                         service,
		"service/register?replace-existing-checks": service,
		"check/register":                           check,
	} {
		h := newTestHost(t)
		h.put("service/register", fmt.Sprintf(service, "s3cret"))
		got := h.put(path, fmt.Sprintf(body, "(redacted)"))
		if !strings.HasPrefix(got, "400 ") || !strings.Contains(got, "real value") || strings.Contains(got+h.log.String(), "s3cret") {
			t.Errorf("PUT %s = %s, log = %s; want 400 with the fix, and the token in neither", path, got, &h.log)
		}
		if s, _ := h.Service("web"); len(s.Checks) != 1 || s.Checks[0].HTTP != "http://localhost/?token=s3cret" {
			t.Errorf("checks after PUT %s = %+v, want only the one with the real token", path, s.Checks)
		}
	}
}
