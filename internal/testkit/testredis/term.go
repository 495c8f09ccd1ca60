package testredis

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// AgeTerm makes the new server at addr look as if peer had used it alone for two days, with the default prefix
// and database. That spares a test the three seconds of the first lock. args are the server's settings.
//
// A server that refuses this is left as it is, and its first lock just takes longer.
func AgeTerm(network, addr string, args []string) {
	opt := &redis.Options{
		Network: network, Addr: addr, Protocol: 2, DisableIdentity: true, MaxRetries: -1,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
	if i := slices.Index(args, "--requirepass"); i >= 0 {
		opt.Password = args[i+1]
	}
	rdb := redis.NewClient(opt)
	defer rdb.Close()
	ctx := context.Background()
	info := rdb.InfoMap(ctx).Val()
	id := info["Replication"]["master_replid"]
	if id == "" || info["Cluster"]["cluster_enabled"] == "1" {
		return
	}
	record := fmt.Sprintf("%s 1 %d", id, time.Now().Add(-48*time.Hour).UnixMilli())
	rdb.Set(ctx, "peer:term", record, 0)
	rdb.Set(ctx, "peer:term:notes", record+"|"+info["Server"]["run_id"]+"|0|0|0", 0)
}
