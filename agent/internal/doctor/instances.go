package doctor

import (
	"fmt"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
)

// noteUnhealthy gives the cause for each unhealthy instance, and for those on other hosts says where
// to look. These are notes, because a service is a problem only once it is down. A non-empty
// member restricts them to that member's instances.
func (d *diagnosis) noteUnhealthy(services []api.ServiceGroup, member string) {
	for _, service := range services {
		var elsewhere []string
		purpose := "to see why"
		for _, i := range service.Instances {
			unhealthy := i.Health == api.HealthWarning || i.Health == api.HealthCritical
			selected := member == "" || member == i.Node
			switch {
			case !unhealthy || !selected:
			case i.Self:
				d.addServiceWarning(service.Name, "the health of the instance %s is %s: %s",
					i.ID, i.Health, describe.HealthCause(i.Node, i.HealthCause, i.Local))
			case i.State == api.StateAlive && i.HealthCause != "":
				elsewhere = append(elsewhere, i.Node+" ("+i.HealthCause+")")
				purpose = "for details"
			case i.State == api.StateAlive:
				elsewhere = append(elsewhere, i.Node)
			}
		}
		if len(elsewhere) > 0 {
			slices.Sort(elsewhere)
			d.addServiceWarning(service.Name, "unhealthy on %s: run `peer services --local` there %s", describe.ShortList(slices.Compact(elsewhere)), purpose)
		}
	}
}

func (d *diagnosis) addServiceWarning(service, format string, args ...any) {
	d.addWarning(api.SubjectService, "service "+service, fmt.Sprintf(format, args...))
}
