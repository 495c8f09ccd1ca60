package cluster

import (
	"fmt"
	"sort"
	"strings"
	"testing"
)

func TestFullRecordOmitsHealthCauses(t *testing.T) {
	services := func(n int, cause string) (out []Service) {
		for i := range n {
			out = append(out, Service{Name: fmt.Sprint("s", i), Health: "critical", HealthCause: cause, Slow: cause != "", Draining: true})
		}
		out[0].DrainReason = "deploy"
		return out
	}
	limit := sort.Search(2000, func(n int) bool { return ValidateRecord(nil, services(n+1, "")) != nil })
	body, err := encodeRecord(record{Services: services(limit, "connection refused")})
	if err != nil || !strings.Contains(string(body), "deploy") {
		t.Errorf("encodeRecord(%d critical services) = %.100s, %v; want a record that keeps its drain reason", limit, body, err)
	}
}

func TestInvalidHealthCauseIsDroppedFromItsRecord(t *testing.T) {
	for _, tt := range []struct{ health, cause, want string }{
		{"critical", "HTTP 503", "HTTP 503"},
		{"warning", "from a later release", "from a later release"},
		{"passing", "HTTP 503", ""},
		{"critical", "two\nlines", ""},
		{"critical", strings.Repeat("x", 65), ""},
	} {
		r, err := decodeRecord(fmt.Appendf(nil, `{"services":[{"name":"web","health":%q,"health_cause":%q}]}`, tt.health, tt.cause))
		if err != nil || r.Services[0].HealthCause != tt.want {
			t.Errorf("decodeRecord(%s, %q) = %+v, %v; want the cause %q", tt.health, tt.cause, r.Services, err, tt.want)
		}
	}
}

func TestOnlyACriticalServiceIsDecodedAsSlow(t *testing.T) {
	for health, want := range map[string]bool{"critical": true, "passing": false, "from a later release": false} {
		r, err := decodeRecord(fmt.Appendf(nil, `{"services":[{"name":"web","health":%q,"slow":true}]}`, health))
		if err != nil || r.Services[0].Slow != want {
			t.Errorf("decodeRecord(%s) = %+v, %v; want Slow = %v", health, r.Services, err, want)
		}
	}
}
