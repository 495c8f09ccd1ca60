package describe

import "time"

// Due says when a job's next run is or was due. due must have the offset of the named zone.
func Due(due time.Time, zone string, now time.Time) string {
	verb := "is"
	if due.Before(now) {
		verb = "was"
	}
	return "next run " + verb + " due " + DateIn(due, zone)
}

// DateIn formats t, which must have the offset of the named zone.
func DateIn(t time.Time, zone string) string {
	return t.Format("Mon 2006-01-02 15:04") + " (" + zone + ")"
}
