package httpapi_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/httpapi"
	"github.com/peerhq/peer/agent/internal/httpserver"
)

// fakeAnswers simulates a cluster whose only member has no event handler.
type fakeAnswers struct{}

func (fakeAnswers) Handle(_, _ string) func() { return func() {} }
func (fakeAnswers) Answer(api.AnswerRequest)  {}

func (fakeAnswers) Ask(_ context.Context, _ api.SendRequest, _ time.Duration, tell func(...api.Answer) error) error {
	return tell(api.Answer{Node: "a", Status: api.AnswerWaiting}, api.Answer{Node: "a", Status: api.AnswerNoHandler})
}

func TestEventHandlerRequestsAreValidated(t *testing.T) {
	e := startServer(t, newFakeAgent())
	answer := func(rest string) string { return `{"id":"1.1","handler":"h",` + rest + "}" }
	for _, tt := range []struct {
		method, target, body string
		code                 int
	}{
		{"GET", "/v1/events?handle=deploy", "", 400},
		{"GET", "/v1/events?handler=h", "", 400},
		{"POST", "/v1/events/answer", `{"exit_code":0}`, 400},
		{"POST", "/v1/events/answer", answer(`"exit_code":256`), 400},
		{"POST", "/v1/events/answer", answer(`"exit_code":-1`), 400},
		{"POST", "/v1/events/answer", answer(`"output":"` + strings.Repeat(`\u0001`, api.MaxOutput) + `"`), 200},
		{"POST", "/v1/events/answer", answer(`"output":"` + strings.Repeat("x", 7*api.MaxOutput) + `"`), 413},
	} {
		if got := e.do(e.local, tt.method, tt.target, tt.body); got.code != tt.code {
			t.Errorf("request to %s with body %.60s = %d %s, want status %d", tt.target, tt.body, got.code, got.body, tt.code)
		}
	}
}

// A read-only client is not registered as a handler, but still receives events.
func TestReadOnlyHandlerStillReceivesEvents(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	a := newFakeAgent()
	a.emit(api.EventUser, "deploy")
	p := toAgent(a)
	p.Answers = nil // panics if used
	s, err := httpapi.Start(httpserver.Config{TCP: l, Policy: httpserver.Policy{Access: access.Policy{UserGroup: new(4343)}}}, p)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(context.Background())
	c, err := api.NewClient(l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	for e, err := range c.Handler("deploy").Follow(t.Context(), api.EventID{}) {
		if err != nil || e.Text != "deploy" {
			t.Errorf("Follow yielded %+v, %v; want the deploy event", e, err)
		}
		break
	}
}
