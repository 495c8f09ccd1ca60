package redisadmin

import (
	"context"
	"time"
)

// Recover ends a handover whose process has died, and whose pause began no earlier than pauseBegan. It demotes the
// primary if the Sentinels replace it, and otherwise lifts the pause. Either way it removes the safeguards, before
// Sentinel saves them. It never starts a failover.
func (a *admin) Recover(ctx context.Context, pauseBegan time.Time) (Result, error) {
	sc := scope{servers: a.serversForSwitch(ctx), inspect: inspectForSwitch}
	return a.reconcile(ctx, func([]Change) plan { return planRecovery(a.survey(ctx, sc), a.want, pauseBegan) })
}

func planRecovery(r report, want goal, pauseBegan time.Time) plan {
	var p plan
	primary, err := r.findPrimary(want.name, r.monitoring())
	if err != nil {
		return p.stop(err)
	}
	here, isHere := r.localCopyOf(primary)
	if _, mark := splitPingPeriod(here.config); !isHere || mark == 0 {
		return p.stop(p.finishSwitch(r, primary, false))
	}
	for _, h := range r.hosts {
		if h.sentinel.err != nil {
			return p.stop(waitf("%s does not respond, and may have begun a failover", h.sentinel.label))
		}
	}
	p.changes = append(p.changes, plannedChange{
		Server: here.label, Summary: "resume its writes after an interrupted switch",
		apply: func(ctx context.Context, a *admin) ([]string, error) {
			h := handover{admin: a, primary: here, sentinels: r.monitoring(), pauseBegan: pauseBegan}
			switch addr, err := h.tryToEnd(ctx); {
			case err != nil:
				return nil, waitf("the primary may still move (%v)", err)
			case addr != "":
				return nil, waitf("the primary is moving to %s", addr)
			}
			return nil, nil
		},
	})
	return p
}
