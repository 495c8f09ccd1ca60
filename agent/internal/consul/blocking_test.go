package consul_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/internal/consul"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// A response's index increases only when the underlying data changes.
func TestIndexIncreasesOnlyWhenDataChanges(t *testing.T) {
	f := newFakeSource()
	critical := func(i *consul.Instance) { i.Health = "critical" }
	f.set("web", f.instanceOn(0, nil), f.instanceOn(1, critical))
	h := handlerOf(f, unlimitedWaiting)
	paths := []string{"health/service/web?passing", "health/service/web?", "health/service/web?near=_agent", "catalog/service/web?", "health/service/db?", "catalog/services?", "catalog/nodes?", "health/state/warning?", "health/node/a?"}
	last := map[string]uint64{}
	for _, p := range paths {
		last[p] = get(t, h, p).index
	}
	step := func(what string, moves ...bool) {
		t.Helper()
		for i, p := range paths {
			now := get(t, h, p).index
			if now < last[p] || (now > last[p]) != moves[i] {
				t.Errorf("%s: X-Consul-Index of %s went from %d to %d; want (index increased) = %v", what, p, last[p], now, moves[i])
			}
			last[p] = now
		}
	}
	step("nothing", false, false, false, false, false, false, false, false, false)
	f.set("other", f.instanceOn(2, nil))
	step("another service", false, false, false, false, false, true, false, true, false)
	f.set("web", f.instanceOn(0, nil), f.instanceOn(1, critical), f.instanceOn(2, critical))
	step("a sick one more", true, true, true, true, false, true, false, true, false)
	f.set("web", f.instanceOn(0, nil), f.instanceOn(1, nil), f.instanceOn(2, critical))
	step("one is well again", true, true, true, true, false, true, false, true, false)
	f.nodes[1].RTT = time.Second
	step("a round trip", false, false, false, false, false, false, false, false, false)
	f.set("db", f.instanceOn(0, nil))
	step("db comes", false, false, false, false, true, true, false, true, true)
	f.set("web")
	step("web goes", true, true, true, true, false, true, false, true, true)
}

func TestBlockingQueryReturnsOnChangeOrTimeout(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		f := newFakeSource()
		f.set("web", f.instanceOn(0, nil))
		h := handlerOf(f, unlimitedWaiting)
		const path = "health/service/web?passing"
		first := get(t, h, path)

		took := func(p string) (testResponse, time.Duration) {
			began := time.Now()
			return get(t, h, p), time.Since(began)
		}
		// With no change, the read blocks for the requested time plus jitter.
		for wait, want := range map[string]time.Duration{"": 5 * time.Minute, "&wait=10s": 10 * time.Second, "&wait=300000ms": 5 * time.Minute, "&wait=1h": 10 * time.Minute, "&wait=0s": 5 * time.Minute} {
			r, d := took(first.withIndex(path) + wait)
			if r.index != first.index || r.body != first.body || d < want || d > want+want/16+time.Second {
				t.Errorf("query %q returned index %d (previously %d) after %v, want an unchanged result after about %v", wait, r.index, first.index, d, want)
			}
		}
		// An older or zero index returns immediately.
		for _, i := range []uint64{1, first.index - 1, 0} {
			if r, d := took(fmt.Sprintf("%s&index=%d&wait=1m", path, i)); d != 0 || r.index != first.index {
				t.Errorf("query with the old index %d returned index %d after %v, want the current index immediately", i, r.index, d)
			}
		}
		// A read with a higher index, such as one from another agent, blocks for one second or
		// until the next change.
		ahead := fmt.Sprintf("%s&index=%d&wait=1m", path, first.index+1000)
		if r, d := took(ahead); d != time.Second || r.index != first.index {
			t.Errorf("query with a future index returned index %d after %v, want the current index after 1s", r.index, d)
		}
		time.AfterFunc(time.Millisecond, func() { f.set("web", f.instanceOn(2, nil)) })
		if r, d := took(ahead); d != time.Millisecond || r.body == first.body {
			t.Errorf("query with a future index returned %s after %v, want the changed result after 1ms", r.body, d)
		}
		first = get(t, h, path)
		// A change to a different service does not end the wait.
		go func() {
			time.Sleep(time.Second)
			f.set("db", f.instanceOn(1, nil))
			time.Sleep(time.Second)
			f.set("web", f.instanceOn(0, nil), f.instanceOn(1, nil))
		}()
		second, d := took(first.withIndex(path) + "&wait=1m")
		if second.index <= first.index || d != 2*time.Second {
			t.Errorf("query blocked until a change returned index %d (previously %d) after %v, want a higher index after 2s", second.index, first.index, d)
		}
		// A client can wait for a service that does not exist yet.
		none := get(t, h, "health/service/cache?x")
		go func() {
			time.Sleep(time.Second)
			f.set("web")
			time.Sleep(time.Second)
			f.set("cache", f.instanceOn(1, nil))
		}()
		if r, d := took(none.withIndex("health/service/cache?x")); r.index <= none.index || d != 2*time.Second || none.body != "[]\n" {
			t.Errorf("query for the new service \"cache\" returned index %d (previously %d) after %v, want a higher index after 2s", r.index, none.index, d)
		}
		// The read returns when its context ends, as on shutdown or disconnect.
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		began := time.Now()
		if r := getContext(t, ctx, h, second.withIndex(path)+"&wait=1m"); time.Since(began) > 3*time.Second || r.status != 200 {
			t.Errorf("query with a 3s deadline = %+v after %v, want 200 by then", r, time.Since(began))
		}
	})
}

// Readers of the same query share one response. A reader over the limit gets the unchanged result
// after a second.
func TestBlockedReadersShareOneResponse(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		f := newFakeSource()
		f.set("web", f.instanceOn(0, nil))
		var taken atomic.Int64
		h := handlerOf(f, func(*http.Request) (func(), bool) { return func() { taken.Add(-1) }, taken.Add(1) <= 1000 })
		const path = "health/service/web?passing"
		first := get(t, h, path)
		var wg sync.WaitGroup
		for range 1000 {
			wg.Go(func() {
				if r := get(t, h, first.withIndex(path)); r.status != 200 || r.index <= first.index {
					t.Errorf("blocking read returned status %d and index %d (previously %d), want 200 and a higher index", r.status, r.index, first.index)
				}
			})
			synctest.Wait()
		}
		began := time.Now()
		if r := get(t, h, first.withIndex(path)); r.status != 200 || r.body != first.body || time.Since(began) != time.Second {
			t.Errorf("reader over the limit got %d %s after %v, want the unchanged result after 1s", r.status, r.body, time.Since(began))
		}
		f.reads = 0
		f.set("db", f.instanceOn(0, nil)) // an unrelated change
		synctest.Wait()
		f.set("web", f.instanceOn(0, nil), f.instanceOn(1, nil))
		wg.Wait()
		if f.reads > 2 {
			t.Errorf("the catalog was read %d times to serve one change to 1,000 clients, want at most 2", f.reads)
		}
	})
}

// A client that follows the index always ends up with the latest result, however changes interleave
// with its reads. It may see the same result twice if a change was reverted.
func TestBlockingClientsEndWithLatestResult(t *testing.T) {
	random := testenv.NewRand(0)
	testenv.Bubble(t, func(t *testing.T) {
		f := newFakeSource()
		h := handlerOf(f, unlimitedWaiting)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		paths := []string{"health/service/web?passing", "health/service/web?near=_agent", "catalog/service/web?tag=x", "catalog/services?", "health/state/any?"}
		last := make([]string, 4*len(paths))
		for n := range last {
			wg.Go(func() {
				path := paths[n%len(paths)]
				var before testResponse
				for ctx.Err() == nil {
					r := getContext(t, ctx, h, before.withIndex(path)+"&wait=5m")
					if r.index < before.index {
						t.Errorf("%s: the index decreased from %d to %d", path, before.index, r.index)
					}
					before = r
					last[n] = r.body
					time.Sleep(time.Duration(random.IntN(3)) * time.Millisecond)
				}
			})
		}
		for range 2000 {
			var list []consul.Instance
			for n := range 3 {
				if random.IntN(2) == 0 {
					list = append(list, f.instanceOn(n, func(i *consul.Instance) {
						i.Health = []string{"passing", "critical", ""}[random.IntN(3)]
						i.Tags = [][]string{{"x"}, nil}[random.IntN(2)]
					}))
				}
			}
			f.set([]string{"web", "db"}[random.IntN(2)], list...)
			time.Sleep(time.Duration(random.IntN(2)) * time.Millisecond)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		for n, body := range last {
			if now := get(t, h, paths[n%len(paths)]).body; body != now {
				t.Errorf("%s: the client's last result is\n%swant\n%s", paths[n%len(paths)], body, now)
			}
		}
		cancel()
		wg.Wait()
	})
}

// slowClient calls its meanwhile hook while the response is being written.
type slowClient struct {
	http.ResponseWriter
	meanwhile func()
}

func (w slowClient) Write(b []byte) (int, error) {
	w.meanwhile()
	return w.ResponseWriter.Write(b)
}

// A new request sees the latest change, even while an older response is still being written.
func TestNewRequestSeesLatestChange(t *testing.T) {
	f := newFakeSource()
	f.set("web", f.instanceOn(0, func(i *consul.Instance) { i.Health = "passing" }))
	h := handlerOf(f, unlimitedWaiting)
	h.ServeHTTP(slowClient{httptest.NewRecorder(), func() {
		f.set("web", f.instanceOn(0, func(i *consul.Instance) { i.Health = "critical" }))
		if body := get(t, h, "agent/checks").body; !strings.Contains(body, "critical") {
			t.Errorf("agent/checks = %s, want the new critical status", body)
		}
	}}, httptest.NewRequest(http.MethodGet, "/v1/agent/checks", nil))
}
