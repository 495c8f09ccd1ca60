package redisconn

import (
	"context"
	"net"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/base/sentinelview"
)

// AskSentinel returns what the Sentinel at rdb knows of the primary called name. The error says why the
// view has no Master, unless the Sentinel does not monitor that name.
func AskSentinel(ctx context.Context, rdb *redis.Client, name string) (sentinelview.View, error) {
	master := redis.NewMapStringStringCmd(ctx, "sentinel", "master", name)
	primary := redis.NewStringSliceCmd(ctx, "sentinel", "get-master-addr-by-name", name)
	others := redis.NewMapStringStringSliceCmd(ctx, "sentinel", "sentinels", name)
	replicas := redis.NewMapStringStringSliceCmd(ctx, "sentinel", "replicas", name)
	pipe := rdb.Pipeline()
	_ = pipe.BatchProcess(ctx, master, primary, others, replicas) // only queues them
	_, err := pipe.Exec(ctx)                                      // each command also has its own result

	view := sentinelview.View{Unmonitored: redis.HasErrorPrefix(master.Err(), "No such master")}
	if at := primary.Val(); len(at) == 2 {
		view.Primary = net.JoinHostPort(at[0], at[1])
		view.Others = instancesOf(others)
		view.Replicas = instancesOf(replicas)
	}
	if view.Primary != "" && master.Err() == nil {
		view.Master = master.Val()
	}
	if view.Master != nil || view.Unmonitored {
		err = nil
	}
	return view, err
}

// instancesOf returns the reply to cmd, or nil if it has failed.
func instancesOf(cmd *redis.MapStringStringSliceCmd) []sentinelview.Instance {
	if cmd.Err() != nil {
		return nil
	}
	instances := []sentinelview.Instance{}
	for _, fields := range cmd.Val() {
		instances = append(instances, fields)
	}
	return instances
}
