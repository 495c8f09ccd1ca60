//go:build linux

package clients_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

// When an agent at its connection limit rejects a release, the client retries the release.
func TestReleaseIsRepeatedAtTheConnectionLimit(t *testing.T) {
	inEach(t, packages, func(h *host) {
		var releases atomic.Int32
		h.intercept(func(w http.ResponseWriter, r *http.Request) bool {
			isFirstRelease := strings.HasSuffix(r.URL.Path, "/release") && releases.Add(1) == 1
			return isFirstRelease && refuse(w, api.KindTooManyStreams)
		})
		holder := h.drive("lock", "demo", forMinute, noLimit, exclusive)
		holder.acquired()
		holder.release()
		if lock := h.lock("demo"); lock.Holder != nil || releases.Load() != 2 {
			h.Errorf("the lock after %d releases: %+v, want no holder after 2 releases", releases.Load(), lock)
		}
	})
}
