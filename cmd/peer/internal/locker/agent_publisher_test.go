//go:build unix

package locker

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
)

func TestRepeatedReadsShareAConnectionUntilOneFails(t *testing.T) {
	var isFailing atomic.Bool
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if isFailing.Load() {
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprint(w, "{}")
	}))
	defer agent.Close()
	var dials atomic.Int32
	publisher := NewAgentPublisher(new(scriptedAgent), 0)
	publisher.connect = func(ctx context.Context, network, _ string) (net.Conn, error) {
		dials.Add(1)
		return new(net.Dialer).DialContext(ctx, network, agent.Listener.Addr().String())
	}
	locks := agentLocker{publisher, recorder.New()}
	defer locks.Close()
	for i, step := range []struct {
		fails bool
		dials int32
	}{{false, 1}, {false, 1}, {true, 2}, {false, 3}, {false, 3}} {
		isFailing.Store(step.fails)
		_, inspectErr := locks.Inspect(t.Context(), api.RequestsLock("web"))
		_, suspensionErr := locks.Jobs().Suspension(t.Context(), "web")
		if (inspectErr != nil) != step.fails || (suspensionErr != nil) != step.fails || dials.Load() != step.dials {
			t.Errorf("step %d: errors %v and %v after %d dials, want failures = %t and %d dials",
				i, inspectErr, suspensionErr, dials.Load(), step.fails, step.dials)
		}
	}
}
