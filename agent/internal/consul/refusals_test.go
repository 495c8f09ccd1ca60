package consul_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/consul"
	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func (h *testHost) expectLogged(t *testing.T, text string, want int) {
	t.Helper()
	if got := strings.Count(h.log.String(), text); got != want {
		t.Errorf("the log has %q %d times, want %d:\n%s", text, got, want, &h.log)
	}
}

func TestRefusedRegistrationsAreLoggedWithoutFlooding(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		h := newTestHost(t)
		for i := range 100 {
			h.put("service/register", fmt.Sprintf(`{"ID":"billing-%d","Name":"billing"}`, i))
		}
		h.put("service/register", `{"Name":"web","Port":80}`)
		h.put("check/register", `{"Name":"daily","ServiceID":"web","TTL":"25h"}`)
		h.expectLogged(t, "service=billing reason=", 1)
		h.expectLogged(t, "service=web check=daily reason=", 1)
		h.expectLogged(t, "refused", 2)

		for i := range 100 {
			h.put("service/register", fmt.Sprintf(`{"Name":"job-%d"}`, i))
		}
		h.expectLogged(t, "refused", 50)
		h.expectLogged(t, "suppressing", 1)

		time.Sleep(5 * time.Minute)
		h.put("service/register", `{"Name":"billing"}`)
		h.expectLogged(t, "service=billing reason=", 2)
	})
}

func TestLogOfRefusedRegistrationsHasNoSecret(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		h := newTestHost(t)
		var definitions []string
		for _, target := range []string{"redis://:SECRET@db:6379", "u:SECRET@db", "u:SECRET/x@db", "db/a b?t=SECRET", "http://db:x/?t=SECRET"} {
			definitions = append(definitions, fmt.Sprintf(`"Address":%q`, target))
			for _, kind := range []string{"HTTP", "TCP", "GRPC"} {
				definitions = append(definitions, fmt.Sprintf(`"Check":{%q:%q,"Interval":"10s"}`, kind, target))
			}
		}
		for i, definition := range definitions {
			h.put("service/register", fmt.Sprintf(`{"Name":"db-%d","Port":1,%s}`, i, definition))
		}
		h.expectLogged(t, "refused", len(definitions))
		h.expectLogged(t, "SECRET", 0)
	})
}

func TestRegistrationWithWrongHostOrTokenIsLogged(t *testing.T) {
	h := newTestHost(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	logger := hclog.New(&hclog.LoggerOptions{Output: &h.log})
	s, err := httpserver.Start(httpserver.Config{TCP: l, Logger: logger, Policy: httpserver.Policy{Token: []byte("right")}},
		consul.New(newFakeSource(), consul.WriteHandler{Registry: h.Registry, Logger: logger}, unlimitedWaiting))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(t.Context())
	for _, host := range []string{"consul:8500", "consul:8500", "localhost"} {
		r := httptest.NewRequest(http.MethodPut, "http://"+host+"/v1/agent/service/register?token=secret", strings.NewReader(`{"Name":"web","Port":80}`))
		s.ServeAs(httptest.NewRecorder(), r, access.Caller{}, false)
	}
	h.expectLogged(t, "host=consul ", 1)
	h.expectLogged(t, "service=web", 2)
	h.expectLogged(t, "Permission denied", 1)
	h.expectLogged(t, "secret", 0)
}

func TestUIPathPointsToStatusPage(t *testing.T) {
	for _, path := range []string{"/", "/ui", "/ui/dc1/services"} {
		w := httptest.NewRecorder()
		newTestHost(t).api.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if w.Code != http.StatusNotFound || !strings.Contains(w.Body.String(), "status page") {
			t.Errorf("GET %s = %d %s, want a 404 that names the status page", path, w.Code, w.Body)
		}
	}
}
