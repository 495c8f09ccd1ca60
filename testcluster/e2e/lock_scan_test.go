package e2e

import (
	"net/http"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/testcluster"
)

func TestOnlyListsOfLocksScanRedis(t *testing.T) {
	for path, want := range map[string]int{"/v1/status": 0, "/v1/locks": 1} {
		t.Run(path, func(t *testing.T) {
			testcluster.Virtual(t, func(w *World) {
				redis := w.StartRedis().(*testredis.Simulated)
				n := w.Start(Spec{Name: "a", Redis: true})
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
				if len(steps) != want {
					w.Errorf("Redis received %d SCAN commands, want %d", len(steps), want)
				}
			})
		})
	}
}
