package schedule

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// cutZone splits a leading CRON_TZ=ZONE or TZ=ZONE from text. Without one, it returns the host's zone.
func cutZone(text string) (zone *time.Location, rest string, err error) {
	first, rest, _ := strings.Cut(text, " ")
	name, ok := strings.CutPrefix(strings.TrimPrefix(first, "CRON_"), "TZ=")
	if !ok {
		return hostZone("/etc", "/proc/1/environ"), text, nil
	}
	zone, err = time.LoadLocation(strings.Trim(name, `"'`))
	if err != nil {
		return nil, "", fmt.Errorf("%w: want a name such as Europe/Berlin; also check that tzdata is installed", err)
	}
	return zone, rest, nil
}

// hostZone returns the zone that cron uses, from the files in etc. That is not time.Local, because
// cron passes a crontab's TZ to the job, but ignores it for its own times. A host without a zone,
// such as a small container, has only TZ. And if the file initEnviron shows that process 1 has the
// same TZ, it was set for the whole container, including its scheduler.
func hostZone(etc, initEnviron string) *time.Location {
	environ, _ := os.ReadFile(initEnviron)
	if slices.Contains(strings.Split(string(environ), "\x00"), "TZ="+os.Getenv("TZ")) {
		return time.Local
	}
	path := filepath.Join(etc, "localtime")
	target, _ := os.Readlink(path)
	_, name, linked := strings.Cut(target, "zoneinfo/")
	if !linked {
		text, _ := os.ReadFile(filepath.Join(etc, "timezone"))
		name = strings.TrimSpace(string(text))
	}
	data, _ := os.ReadFile(path)
	zone, err := time.LoadLocationFromTZData(name, data)
	if err != nil {
		return time.Local
	}
	return zone
}

// A storedZone identifies a zone to other hosts. Its name may be unknown there, or may be wrong,
// as in a container that mounts its host's /etc/localtime. The offset at one time detects that.
type storedZone struct {
	Name   string `json:"zone"`
	Offset int    `json:"offset"` // seconds east of UTC
	At     int64  `json:"at"`     // Unix seconds
}

func zoneOf(t time.Time) storedZone {
	_, offset := t.Zone()
	return storedZone{t.Location().String(), offset, t.Unix()}
}

// load returns the zone. If its rules are not known on this host, it returns a fixed offset.
func (z storedZone) load() (zone *time.Location, known bool) {
	at := time.Unix(z.At, 0)
	zone, err := time.LoadLocation(z.Name)
	if err == nil && zone != time.Local && zoneOf(at.In(zone)) == z {
		return zone, true
	}
	name := "UTC" + at.In(time.FixedZone("", z.Offset)).Format("-07:00")
	return time.FixedZone(name, z.Offset), false
}
