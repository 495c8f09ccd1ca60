package lockinfo_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// A listing may outlast its timeout while Redis keeps responding, but times out once Redis stalls.
func TestListingTimesOutOnlyWhenRedisStalls(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := memnet.New(1, memnet.Link{})
		server := testredis.StartSimulated(t, network.Host("10.0.0.1"))
		client, err := lockclient.Start(lockclient.Config{URL: "redis://" + server.Addr(), Dial: network.Host("10.0.0.2").DialContext})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		for i := range 1000 { // five round trips
			server.Mini().Set(fmt.Sprintf("peer:{%d}", i), "a/1|1|1|{}")
		}
		const patience = time.Second
		server.Slow(300 * time.Millisecond)
		if _, err := client.Inspect(t.Context(), "connected"); err != nil {
			t.Fatal(err)
		}
		list := func(ctx context.Context) error {
			ctx, cancel := lockinfo.ListingContext(ctx, patience, nil)
			defer cancel()
			_, err := client.List(ctx)
			return err
		}
		began := time.Now()
		if err := list(t.Context()); err != nil || time.Since(began) <= patience {
			t.Errorf("List on a slow Redis = %v after %v, want success after more than %v", err, time.Since(began), patience)
		}
		server.Stall()
		began = time.Now()
		if err := list(t.Context()); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != patience {
			t.Errorf("List on a stalled Redis = %v after %v, want a timeout after %v", err, time.Since(began), patience)
		}
	})
}
