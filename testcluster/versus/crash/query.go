//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"
)

// awaitAll waits until the list at path, which includes the "?" of its query, has want entries on
// every agent. It returns the times at which the first and the last agent reported that.
func (c *cluster) awaitAll(path string, want int) (first, last time.Time, err error) {
	times := make([]time.Time, len(c.hosts))
	var wg sync.WaitGroup
	for i, h := range c.hosts {
		wg.Go(func() {
			c.await(h.queryURL+path, want)
			times[i] = time.Now()
		})
	}
	wg.Wait()
	slices.SortFunc(times, time.Time.Compare)
	return times[0], times[len(times)-1], context.Cause(c.ctx)
}

// await repeats a blocking query until it returns want entries or the cluster fails. It retries
// after errors, because an agent refuses queries until it has joined.
func (c *cluster) await(url string, want int) {
	index := "0"
	for c.ctx.Err() == nil {
		count, next, err := query(c.ctx, url+"&index="+index)
		switch {
		case err != nil:
			fmt.Fprintln(c.log, "failed to query:", err)
			time.Sleep(200 * time.Millisecond)
		case count == want:
			return
		default:
			index = next
		}
	}
}

// query returns the length of the list at url, and the index for the next blocking query.
func query(ctx context.Context, url string) (count int, index string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return 0, "", fmt.Errorf("%s: %s", url, resp.Status)
	}
	var entries []struct{}
	err = json.NewDecoder(resp.Body).Decode(&entries)
	return len(entries), resp.Header.Get("X-Consul-Index"), err
}
