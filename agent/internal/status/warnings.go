package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/absence"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/checks"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/warning"
)

// warnings returns the problems that an operator should fix although everything works.
func warnings(in Inputs, node api.StatusNode) []api.Warning {
	out := []api.Warning{}
	for _, w := range in.Stats.Warnings {
		out = append(out, api.Warning{Code: w.Code, Text: w.Text, Fix: w.Fix})
	}
	if n := node.LogLinesDropped; n > 0 {
		out = append(out, api.Warning{
			Code: warning.LogDropped, Text: fmt.Sprintf("%d lines of this agent's log were dropped: the process that reads its stderr is too slow or has exited", n),
			Fix: "check the reader of the log (journald, the log driver, the pipe), or log less with log.level",
		})
	}
	for _, m := range in.View.Members {
		if m.Shadowed {
			out = append(out, api.Warning{
				Code: warning.Conflict, Text: fmt.Sprintf("the member at %s is out of rotation: another live member already has the name %s", m.Addr, m.Name),
				Fix: renameFix,
			})
		}
	}
	out = append(out, slices.Concat(in.Warnings, nameCaseWarnings(in.View), loopbackWarnings(in.View), notReturnedWarnings(in.View, in.Stats, in.Now))...)
	if node.Mode == api.ModeDev {
		out = append(out, api.Warning{
			Code: warning.Dev, Text: "a development cluster: all members and an embedded Redis in one process, all in memory",
			Fix: "run `peer agent` on each host, with --redis for the locks",
		})
	}
	return out
}

// nameCaseWarnings warns about live members whose names differ only in case.
func nameCaseWarnings(v *cluster.View) (out []api.Warning) {
	first := map[string]string{}
	for _, m := range v.Members {
		if m.State != cluster.Alive && m.State != cluster.Suspect {
			continue
		}
		key := strings.ToLower(m.Name)
		other, ok := first[key]
		if !ok {
			first[key] = m.Name
			continue
		}
		if other != m.Name {
			out = append(out, api.Warning{
				Code: warning.NameCase, Text: fmt.Sprintf("the names of the live members %s and %s differ only in case, which DNS ignores", other, m.Name),
				Fix: renameFix,
			})
		}
	}
	return out
}

// loopbackWarnings warns about the instances that their hosts have found listening only on loopback.
func loopbackWarnings(v *cluster.View) []api.Warning {
	var instances []string
	for _, m := range v.Members {
		for _, s := range m.Services {
			if m.Live() && s.HealthCause == checks.CauseLoopbackOnly {
				instances = append(instances, fmt.Sprintf("%s on %s (port %d)", s.Key(), m.Name, s.Port))
			}
		}
	}
	if instances == nil {
		return nil
	}
	return []api.Warning{{
		Code: warning.ServiceAddress, Text: "other hosts cannot reach a server that listens only on loopback: " + describe.ShortList(instances),
		Fix: "make it listen on all addresses, or register it with `--local --at 127.0.0.1` if only its own host uses it",
	}}
}

// notReturnedWarnings warns about the hosts that have stayed away after a clean stop. The text has
// no age, so that `peer doctor` can merge the warnings of all members.
func notReturnedWarnings(v *cluster.View, cs cluster.Stats, now time.Time) []api.Warning {
	names := absence.NotReturned(v, cs.Unseen, now)
	if len(names) == 0 {
		return nil
	}
	w := api.Warning{
		Code: warning.NotReturned,
		Text: describeNotReturned(names...),
		Fix:  "start their agents, or run `peer forget NAME` for each host that will not come back",
	}
	if len(names) == 1 {
		w.Fix = startOrForget(names[0])
	}
	return []api.Warning{w}
}

func describeNotReturned(names ...string) string {
	return fmt.Sprintf("%s stopped over %.0f minutes ago and did not return", describe.ShortList(names), absence.ReturnLimit.Minutes())
}
