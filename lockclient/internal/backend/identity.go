package backend

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

// An Identity changes whenever a server restarts, changes its role or evicts a key. Two INFO commands read it
// at the end of a batch, in the same pipeline and so from the same server.
type Identity struct {
	ReplicationID string
	Evicted       int64
}

// addIdentity gives bt the commands that read the Identity, if any of its calls needs it.
func (bt *batch) addIdentity(ctx context.Context) {
	if slices.ContainsFunc(bt.calls, func(c *call) bool { return c.confirm.Identify }) {
		bt.identity = &[2]attemptCmd{
			{Cmd: *redis.NewCmd(ctx, "info", "replication")},
			{Cmd: *redis.NewCmd(ctx, "info", "stats")}, // Redis 6 takes only one section at a time
		}
	}
}

// identified returns the Identity that bt has read, or the zero value. bt must have been answered. A replica has
// none, because it reports the replication ID of its primary.
func (bt *batch) identified() Identity {
	if bt.identity == nil {
		return Identity{}
	}
	replication, _ := bt.identity[0].Text()
	stats, _ := bt.identity[1].Text()
	evicted, err := strconv.ParseInt(infoField(stats, "evicted_keys"), 10, 64)
	if err != nil || infoField(replication, "role") == "slave" {
		return Identity{}
	}
	return Identity{ReplicationID: infoField(replication, "master_replid"), Evicted: evicted}
}

// infoField returns a field of the reply to INFO, or "". That reply begins with the heading of a section.
func infoField(info, name string) string {
	_, rest, _ := strings.Cut(info, "\n"+name+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}
