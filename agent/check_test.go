package agent_test

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

// Only operators may register checks that read a file or send a state-changing request.
func TestUsersMayRegisterOnlyReadOnlyChecks(t *testing.T) {
	t.Parallel()
	a := start(t, nil)
	user := tcpClient(t, a)
	for _, c := range []struct {
		check api.ServiceCheck
		want  string
	}{
		{api.ServiceCheck{Method: "HEAD", Header: &http.Header{"Host": {"shop"}}, TLSSkipVerify: true}, "<nil>"},
		{api.ServiceCheck{CAFile: filepath.Join(t.TempDir(), "ca.pem")}, "403 not-allowed"},
		{api.ServiceCheck{Method: "POST"}, "403 not-allowed"},
		{api.ServiceCheck{Header: &http.Header{"X-HTTP-Method-Override": {"POST"}}}, "403 not-allowed"},
	} {
		c.check.HTTP = "https://" + a.HTTPAddr()
		r := api.Registration{Port: 1, Check: &api.ServiceCheck{TTLMS: 60_000}, Checks: []api.ServiceCheck{c.check}}
		if got := kindOf(user.Register(t.Context(), "users", r)); got != c.want {
			t.Errorf("Register by a non-operator with the check %+v = %s, want %s", c.check, got, c.want)
		}
		if err := operatorClient(t, a).Register(t.Context(), "operators", r); err != nil {
			t.Errorf("Register by an operator with the check %+v failed: %v", c.check, err)
		}
	}
}
