package status

import (
	"fmt"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/warning"
)

// verdict lists the problems in the status s, and makes its sentences from them.
func verdict(s api.Status, in Inputs) api.Verdict {
	problems := problems(s, in)
	reasons := describe.Reasons(problems)
	out := api.Verdict{OK: len(reasons) == 0, Text: headline(s, in.View, reasons), Reasons: []string{}, Problems: problems}
	for _, r := range reasons {
		out.Reasons = append(out.Reasons, r.String())
	}
	return out
}

// headline summarises s in one sentence.
func headline(s api.Status, v *cluster.View, reasons []describe.Reason) string {
	alive := fmt.Sprintf("%d of %d peers alive", s.Cluster.Alive, s.Cluster.Size)
	if s.Cluster.Size == 1 {
		alive = "alone: 1 peer alive"
	}
	parts := []string{alive}
	for _, r := range reasons[:min(describe.MaxHeadlineReasons, len(reasons))] {
		parts = append(parts, r.Text)
	}
	if more := len(reasons) - describe.MaxHeadlineReasons; more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	var drained []string
	for _, m := range v.Members {
		if m.Draining && m.Live() {
			drained = append(drained, describe.WithDrainReason(m.Name+" draining", m.DrainReason))
		}
	}
	if len(drained) > 0 { // a drain is intentional, so it does not count as a reason
		parts = append(parts, describe.ShortList(drained))
	}
	if len(s.Services.Drained) > 0 {
		parts = append(parts, describe.Drained(s.Services.Drained))
	}
	var suspended []string
	for _, suspension := range s.Suspensions {
		suspended = append(suspended, suspension.Name)
	}
	if len(suspended) > 0 {
		parts = append(parts, describe.ShortList(suspended)+" suspended")
	}
	switch redis := lockinfo.RedisStateOf(s.Locks.Backend); {
	case redis == lockinfo.RedisNone:
		parts = append(parts, "no locks")
	case redis == lockinfo.RedisUp && s.Locks.Backend.Uncompared:
		parts = append(parts, "new locks wait for another member")
	case redis == lockinfo.RedisUp && !describe.Disproves(s.Warnings, warning.LocksWork):
		parts = append(parts, "locks ok")
	}
	return strings.Join(parts, "; ")
}
