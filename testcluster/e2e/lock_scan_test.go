package e2e

import (
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/testcluster"
)

func TestOnlyListsOfLocksScanInLargeSteps(t *testing.T) {
	type keys struct{ least, most int }
	small := keys{800, 1000} // two for each microsecond of a round trip over memnet.Wire
	large := keys{10_000, 10_000}
	for path, want := range map[string]keys{"/v1/status": small, "/v1/locks": large} {
		t.Run(path, func(t *testing.T) {
			testcluster.Virtual(t, func(w *World) {
				redis := w.StartRedis().(*testredis.Simulated)
				n := w.Start(Spec{Name: "a", Redis: true})
				w.Sleep(time.Minute) // until a scan is due
				steps := make(chan string, 100)
				redis.Mini().Server().SetPreHook(func(_ *server.Peer, command string, args ...string) bool {
					if command == "SCAN" {
						steps <- args[len(args)-1]
					}
					return false
				})
				if _, err := n.Client().Raw(w.Context(), http.MethodGet, path, nil, nil); err != nil {
					w.Fatal(err)
				}
				w.Sleep(time.Minute)
				if len(steps) != 1 {
					w.Fatalf("Redis received %d SCAN commands, want 1", len(steps))
				}
				got, _ := strconv.Atoi(<-steps)
				if got < want.least || got > want.most {
					w.Errorf("the scan's step is %d keys, want %d to %d", got, want.least, want.most)
				}
			})
		})
	}
}
