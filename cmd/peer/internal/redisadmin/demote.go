package redisadmin

import (
	"context"
	"fmt"
)

// completeSwitch demotes former, which an interrupted switch has left as a second primary.
func (a *admin) completeSwitch(ctx context.Context, former, successor node) (warnings []string, err error) {
	old, warnings, err := a.demoteAt(ctx, former, successor.addr)
	// A primary that has restarted since it was replaced has another ID, and no switch is to blame for its writes.
	if err == nil && successor.info["master_replid2"] == old.info["master_replid"] {
		err = checkNothingLost(old, successor, 0)
		if a.want.servers > 0 {
			warnings = append(warnings, describePause(errInterrupted))
		}
	}
	return warnings, err
}

// demoteAt makes n a replica of primary, and returns n as it was last seen as a primary. It tries twice,
// because another run that demotes n at the same time drops all clients once.
func (a *admin) demoteAt(ctx context.Context, n node, primary string) (old node, warnings []string, err error) {
	ctx = context.WithoutCancel(ctx)
	if warnings, err = a.demote(ctx, &n, primary); err != nil {
		warnings, err = a.demote(ctx, &n, primary)
	}
	return n, warnings, err
}

// demote updates n and makes it a replica of primary. Only then does it drop the clients, and end the pause.
func (a *admin) demote(ctx context.Context, n *node, primary string) (warnings []string, err error) {
	server, err := a.connectTo(ctx, *n)
	if err != nil {
		return nil, err
	}
	defer server.Close()
	pipe := server.Pipeline()
	reply := pipe.Info(ctx)
	followed := pipe.Do(ctx, "REPLICAOF", hostOf(primary), portOf(primary))
	_, _ = pipe.Exec(ctx) // each command has its own result
	if info := parseInfo(reply.Val()); info["role"] == "master" {
		n.info = info
	}
	if err := followed.Err(); err != nil {
		return nil, fmt.Errorf("%s has been replaced, but does not follow %s (%w): run this command again", n.label, primary, err)
	}
	pipe.Do(ctx, dropClients...)
	pipe.Do(ctx, dropSubscribers...)
	resumed := pipe.Do(ctx, resumeWrites...)
	_, _ = pipe.Exec(ctx)
	if resumed.Err() != nil {
		return nil, fmt.Errorf("%s follows %s, but may still hold writes back (%w): check that it is running", n.label, primary, resumed.Err())
	}
	_ = removeSafeguards(ctx, server) // the next report shows a failure
	if err := server.ConfigRewrite(ctx).Err(); err != nil {
		return []string{fmt.Sprintf("%s has not saved its new role (%v), and would restart as a second primary: add `replicaof %s %s` to its configuration",
			n.label, err, hostOf(primary), portOf(primary))}, nil
	}
	return nil, nil
}
