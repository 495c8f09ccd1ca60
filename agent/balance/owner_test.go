package balance_test

import (
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/selector"
	"github.com/peerhq/peer/testcluster"
)

// A Watch and a real agent agree on each key's owner, and both return an error if it has none.
func TestWatchAndAgentAgreeOnKeyOwner(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := w.StartMany(3)
		w.Whole(nodes, 10*time.Second)
		mail := startWatch(w, nodes[2], balance.Config{Service: "mail", Policy: balance.Owner})
		stand := func(n int, election string, shards int, owned ...api.Owned) *api.Campaign {
			c, err := nodes[n].Client().Stand(w.Context(), election, api.Candidacy{
				ID: fmt.Sprint(n, shards), Shards: shards, Service: &api.ElectedService{Name: "mail", Port: 9000 + 100*shards}, Owned: owned,
			})
			if err != nil {
				w.Fatal(err)
			}
			return c
		}
		var keys [3]string // by shard
		for i := range 20 {
			key := fmt.Sprint("user ", i)
			keys[crc32.ChecksumIEEE([]byte(key))%3] = key
		}
		// want has one character per key: the index of the owning node, or "-" for no owner.
		expect := func(what, want string) {
			w.Helper()
			w.Sleep(time.Second)
			for i, key := range keys {
				p, err := mail.NextFor(key)
				next, agentErr := nodes[2].Client().Next(w.Context(), api.NextQuery{Service: "mail", Policy: api.PolicyOwner, Key: key})
				if want[i] == '-' {
					if !errors.Is(err, balance.ErrNoOwner) || agentErr == nil {
						w.Errorf("%s: shard %d: the client selected %v, %v, and the agent returned %v; want a no-owner error from both", what, i, p, err, agentErr)
					}
				} else if err != nil || agentErr != nil || p.Name != nodes[want[i]-'0'].Name || p.Port != next.Peers[0].Port {
					w.Errorf("%s: shard %d: the client selected %+v, %v, and the agent %+v, %v; want both to select the owner", what, i, p, err, next, agentErr)
				}
			}
		}
		expect("no candidates", "---")
		first := stand(0, "mail", 3, api.Owned{Shard: 0, Fence: 1}, api.Owned{Shard: 1, Fence: 1})
		defer first.Close()
		expect("the last shard has no owner", "00-")
		second := stand(1, "mail", 3, api.Owned{Shard: 1, Fence: 2})
		defer second.Close()
		expect("a higher fence", "01-")
		synctest.Wait() // the agents must not allocate meanwhile
		if n := testing.AllocsPerRun(100, func() { _, _ = mail.NextFor(keys[0]) }); n != 0 {
			w.Errorf("NextFor makes %v allocations, want 0", n)
		}
		for election, shards := range map[string]int{"mail": 5, "other": 3} {
			c := stand(2, election, shards, api.Owned{Shard: shards - 1, Fence: 3})
			expect("owners disagree", "---")
			c.Close()
			expect("owners agree again", "01-")
		}

		var tried []string
		f := testService{tr: balance.NewTransport(mail)}
		f.tr.Services["web"] = mail
		f.tr.Base = roundTripper(func(r *http.Request) (*http.Response, error) {
			tried = append(tried, r.URL.Port())
			return &http.Response{StatusCode: http.StatusServiceUnavailable, Body: http.NoBody}, nil
		})
		f.tr.Wait = time.Minute
		_, noKey := f.get()
		_, next := mail.NextWait(w.Context())
		for _, err := range []error{noKey, next} {
			if !strings.Contains(fmt.Sprint(err), "needs a key") {
				w.Errorf("pick without a key = %v, want an error that it needs a key", err)
			}
		}
		time.AfterFunc(time.Second, func() { second.Own([]api.Owned{{Shard: 1, Fence: 2}, {Shard: 2, Fence: 4}}) })
		f.tr.Key = func(*http.Request) string { return keys[2] }
		for range 4 {
			if _, err := f.get(); err != nil {
				w.Error(err)
			}
		}
		if got := strings.Join(tried, " "); got != "9302 9302 9302 9302" {
			w.Errorf("requests for a failing owner went to the ports %s, want 9302 four times", got)
		}
		nodes[0].Kill()
		expect("an owner's member fails", "-11")
	})
}

func TestByKeyPicksTheOwnerOfAShardedService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shards = 4
		var instances []api.ServiceInstance
		for shard := range shards - 1 { // the last shard has no owner
			i := instance(fmt.Sprint("host", shard))
			i.ID = fmt.Sprint("web/", shard)
			i.Shards = shards
			i.Meta = map[string]string{"shard": fmt.Sprint(shard)}
			instances = append(instances, i)
		}
		a := newFakeAgent(t)
		a.change(func() { a.intercept = a.serveInstances(&instances) })
		w := a.watch(func(c *balance.Config) { c.Policy = selector.ByKey })
		synctest.Wait()
		for i := range 40 {
			key := fmt.Sprint("user ", i)
			shard := api.ShardOf(key, shards)
			p, err := w.NextFor(key)
			explained := w.Explain(selector.Want{Key: key})
			if shard == shards-1 {
				if !errors.Is(err, balance.ErrNoOwner) || len(explained) > 0 {
					t.Fatalf("NextFor(%q) = %+v, %v, Explain = %+v; want no owner", key, p, err, explained)
				}
			} else if err != nil || p.ID != instances[shard].ID || explained[0].Peer != p {
				t.Fatalf("NextFor(%q) = %+v, %v, Explain = %+v; want the owner of shard %d", key, p, err, explained, shard)
			}
		}
		first, _ := w.NextFor("")
		if second, err := w.NextFor(""); err != nil || second == first {
			t.Errorf("two picks without a key = %+v and %+v, %v; want different instances", first, second, err)
		}
	})
}
