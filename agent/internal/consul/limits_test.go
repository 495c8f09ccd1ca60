package consul_test

import (
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/internal/consul"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// regexpBomb has 500 bytes, and compiles to half a million instructions.
var regexpBomb = `ID matches "(?:` + strings.Repeat(".?", 250) + `){1000}!"`

func TestFilterSizeIsBounded(t *testing.T) {
	h := handlerOf(newFakeSource(), unlimitedWaiting)
	var optional strings.Builder
	for r := rune(0x100); r < 0x248; r++ {
		optional.WriteString(string(r) + "?")
	}
	for _, tt := range []struct {
		name, filter string
		want         int
	}{
		{"an id", `ID matches "^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$"`, 200},
		{"a host name", `Node matches "^[a-z0-9-]{1,63}[.][a-z0-9-]{1,63}$"`, 200},
		{"a list of names", `Node matches "^(` + strings.Repeat("web-17|db-4|", 50) + `a)$"`, 200},
		{"a long value that is no pattern", `Node == "` + strings.Repeat("x", 5000) + `"`, 200},
		{"a repetition", regexpBomb, 400},
		{"a negated one", `Node == a or not ID not matches "(.?.?){1000}"`, 400},
		{"many small ones", strings.Repeat(`ID matches "(.?){100}!" or `, 20) + "Node == a", 400},
		{"a class that is slow to parse", `ID matches "(?i)[` + strings.Repeat("B-\U0001e942", 500) + `]"`, 400},
		{"a short one", `ID matches "(?si)[` + strings.Repeat("B-\U0001e942", 5) + `]"`, 400},
		{"a short one with escapes", "ID matches `(?i:[" + strings.Repeat(`B-\x{1e942}`, 5) + "])`", 400},
		{"letters", "Node matches `^\\pL+$`", 200},
		{"a large class, repeated", "Node matches `^\\pL{490}$`", 400},
		{"many characters that may be left out", "Node matches `^" + optional.String() + "$`", 400},
		{"other scripts", `Node matches "(?i)^[а-яα-ω一-龥]+$"`, 200},
		{"names in another script", `Node matches "` + strings.Repeat("web-東京|", 20) + `a"`, 200},
	} {
		began := time.Now()
		if r := get(t, h, "catalog/nodes?filter="+url.QueryEscape(tt.filter)); r.status != tt.want {
			t.Errorf("GET catalog/nodes with a filter (%s) returned status %d after %v, want %d; body: %.100s", tt.name, r.status, time.Since(began), tt.want, r.body)
		}
	}
}

// hookedSource calls its reading hook after each read of the nodes.
type hookedSource struct {
	*fakeSource
	reading func()
}

func (h hookedSource) Nodes() ([]consul.Node, uint64) {
	defer h.reading()
	return h.fakeSource.Nodes()
}

// The last reader times out while its response is being built. That must not block other reads.
func TestSlowResponseDoesNotBlockOtherReads(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		f := newFakeSource()
		slow := false
		h := handlerOf(hookedSource{f, func() {
			if slow {
				time.Sleep(time.Minute)
			}
		}}, unlimitedWaiting)
		path := get(t, h, "catalog/nodes").withIndex("catalog/nodes?wait=1s")
		began := time.Now()
		var wg sync.WaitGroup
		wg.Go(func() { get(t, h, path) })
		synctest.Wait()
		slow = true
		f.set("web", f.instanceOn(0, nil))
		wg.Wait() // hangs if the reader blocks on a mutex, which stops virtual time
		get(t, h, "catalog/services")
		if d := time.Since(began); d > 2*time.Second {
			t.Errorf("an unrelated read returned after %v, want at most 2s", d)
		}
		time.Sleep(time.Minute) // until the answer is built
	})
}

// A response is built only once, even if the cluster changes while it is being built.
func TestResponseIsNotRebuiltIfClusterChangesMidRequest(t *testing.T) {
	f := newFakeSource()
	reads := 0
	h := handlerOf(hookedSource{f, func() {
		reads++
		if reads < 1000 {
			f.set("web", f.instanceOn(0, nil))
		}
	}}, unlimitedWaiting)
	if r := get(t, h, "catalog/nodes"); r.status != http.StatusOK || reads != 1 {
		t.Errorf("GET catalog/nodes returned status %d after reading the catalog %d times, want 200 and 1 read", r.status, reads)
	}
}
