package drain

import (
	"context"
	"encoding/json"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// drainFor drains host a for at most wait, in virtual time. Each scan of Redis takes scanTime, and finds locks.
func drainFor(t *testing.T, wait, scanTime time.Duration, locks ...api.Lock) (notes string, err error) {
	testenv.Bubble(t, func(t *testing.T) {
		host := memnet.New(1, memnet.Link{}).Host("10.0.0.1")
		listener, listenErr := host.Listen(netip.MustParseAddrPort("10.0.0.1:80"))
		if listenErr != nil {
			t.Fatal(listenErr)
		}
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			var reply api.Lock // also an empty list of services or elections
			for _, l := range locks {
				if r.URL.Path == "/v1/locks/"+l.Name {
					reply = l
				}
			}
			_ = json.NewEncoder(w).Encode(reply)
		})}
		go server.Serve(listener)
		defer server.Close()
		client, _ := api.NewClient("10.0.0.1:80", api.WithDialer(host.DialContext))
		defer client.Close()
		var stderr strings.Builder
		err = New(Config{
			Wait: wait, HasLimit: true, Agent: client, Out: &output.Printer{Stderr: &stderr},
			Set: func(context.Context, api.DrainRequest) (api.Drain, error) { return api.Drain{Node: "a"}, nil },
			ListLocks: func(ctx context.Context) ([]api.Lock, error) {
				retry.Sleep(ctx, scanTime)
				return locks, ctx.Err()
			},
		}).UntilStopped(t.Context())
		notes = stderr.String()
	})
	return notes, err
}

func TestDrainOutlastsALongScan(t *testing.T) {
	if _, err := drainFor(t, time.Minute, 50*time.Second); err != nil {
		t.Errorf("UntilStopped = %v, want nil", err)
	}
}

func TestDrainWithALimitNamesTheHolderSoon(t *testing.T) {
	deploy := api.Lock{Name: "deploy", Holder: &api.LockHolder{Node: "a", Command: "sh", PID: 1 << 30}}
	for wait, want := range map[time.Duration][2]int{time.Second: {0, 0}, 3 * time.Second: {1, 0}, time.Minute: {1, 1}} {
		notes, err := drainFor(t, wait, 0, deploy)
		got := [2]int{strings.Count(notes, "deploy (sh, pid 1073741824)"), strings.Count(notes, "PEER_LOCK_NAME")}
		if code, _ := exit.CodeOf(err); code != exit.Timeout || got != want {
			t.Errorf("with --wait %v: %v after the notes %q; want a timeout, and the holder and the hint %v times", wait, err, notes, want)
		}
	}
}
