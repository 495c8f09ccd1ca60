package describe

import (
	"cmp"
	"fmt"

	"github.com/peerhq/peer/agent/api"
)

var outageCauses = map[api.OutageCause]string{
	api.OutageLeft:    "stopped cleanly",
	api.OutageOverdue: "silent",
	api.OutageStalled: "paused",
	api.OutageLossy:   "lost packets",
	api.OutageMute:    "not heard",
	api.OutageDeaf:    "heard nobody",
	api.OutageStopped: "not watching: stopped cleanly",
	api.OutageDown:    "not watching: killed or powered off",
	api.OutagePaused:  "not watching: paused",
	api.OutageAlone:   "not watching: heard nobody",
}

// OutageCause says in a few words how o began, and how far it went.
func OutageCause(o api.Outage) string {
	text := cmp.Or(outageCauses[o.Cause], string(o.Cause))
	if o.Failed && o.Cause != api.OutageCrashed {
		text += ", failed"
	}
	if o.Damped && o.Cause != api.OutageDamped {
		text += ", damped"
	}
	switch {
	case o.Others == 1:
		text += " (with 1 other)"
	case o.Others > 1:
		text += fmt.Sprintf(" (with %d others)", o.Others)
	}
	return text
}

var outageEnds = map[api.OutageEnd]string{
	"":               "not yet",
	api.EndBack:      "came back",
	api.EndPaused:    "came back; it was paused",
	api.EndCutOff:    "came back; it was cut off",
	api.EndRestarted: "agent restarted",
	api.EndMoved:     "came back at a new address",
	api.EndRebooted:  "host rebooted",
	api.EndForgotten: "forgotten or replaced",
}

// OutageEnd says in a few words how o ended.
func OutageEnd(o api.Outage) string { return cmp.Or(outageEnds[o.End], string(o.End)) }

// OutageTimes returns start and length, the formatted times of o, with a ~ before each that is inexact.
func OutageTimes(o api.Outage, start, length string) (markedStart, markedLength string) {
	if o.StartInexact {
		start = "~" + start
	}
	if o.StartInexact || o.EndInexact {
		length = "~" + length
	}
	return start, length
}
