//go:build linux

package main

import (
	"regexp"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/testcluster/testredis"
)

// The lock of another library is listed without a process ID.
func TestLocksShowsForeignHolder(t *testing.T) {
	t.Parallel()
	server := testredis.StartEmbedded(t)
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer client.Close()
	if err := client.Set(t.Context(), "peer:{orders}", "token", time.Hour).Err(); err != nil {
		t.Fatal(err)
	}
	code, table, said := runInProcess(t, nil, "locks", "--redis", "redis://"+server.Addr(), "orders")
	if code != 0 || !regexp.MustCompile(`orders +another program  `).MatchString(table) {
		t.Errorf("code %d, stderr %q, table:\n%s", code, said, table)
	}
}
