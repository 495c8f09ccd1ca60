package cron

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitingCallStartsTheMinutesThatCronDoesNot(t *testing.T) {
	const s, never = time.Second, time.Hour
	for name, c := range map[string]struct {
		jobs           []time.Duration // how long those of each minute last
		nextCall, stop time.Duration
		want           string
	}{
		"a short job":                  {[]time.Duration{44 * s}, never, never, "[0s at 0s] until 44s"},
		"BusyBox, a job of 52 s":       {[]time.Duration{52 * s}, never, never, "[0s at 0s 1m0s at 1m5s] until 1m5s"},
		"BusyBox, overlapping jobs":    {[]time.Duration{70 * s, 70 * s}, never, never, "[0s at 0s 1m0s at 1m5s 2m0s at 2m5s] until 2m15s"},
		"BusyBox, a late second end":   {[]time.Duration{70 * s, 45 * s}, never, never, "[0s at 0s 1m0s at 1m5s 2m0s at 2m5s] until 2m5s"},
		"a newer call has come":        {[]time.Duration{52 * s}, 60 * s, never, "[0s at 0s] until 1m5s"},
		"crond ends during a long job": {[]time.Duration{200 * s}, 60 * s, never, "[0s at 0s] until 3m20s"},
		"another scheduler":            {[]time.Duration{52 * s}, 0, never, "[0s at 0s] until 52s"},
		"a signal during a job":        {[]time.Duration{100 * s}, never, 10 * s, "[0s at 0s] until 1m40s"},
		"a signal before the look":     {[]time.Duration{52 * s}, never, 55 * s, "[0s at 0s] until 55s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now() // a whole minute
			stopped := make(chan struct{})
			defer time.AfterFunc(c.stop, func() { close(stopped) }).Stop()
			starts := make(chan string, 10)
			start := func(minute time.Time) error {
				starts <- fmt.Sprintf("%v at %v", minute.Sub(began), time.Since(began))
				if i := int(minute.Sub(began) / time.Minute); i < len(c.jobs) {
					time.Sleep(c.jobs[i])
					return errors.New("failed")
				}
				return nil
			}
			err := runMinutes(began, start, func() bool { return time.Since(began) < c.nextCall }, stopped)
			var started []string
			for len(starts) > 0 {
				started = append(started, <-starts)
			}
			if got := fmt.Sprint(started, " until ", time.Since(began)); got != c.want || err == nil {
				t.Errorf("%s: started %s with the error %v, want %s and the job's error", name, got, err, c.want)
			}
		})
	}
}

func TestOnlyTheLastCallForAFileIsTheNewest(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	first, otherFile, second := becomeNewestCall("f"), becomeNewestCall("g"), becomeNewestCall("f")
	if first() || !otherFile() || !second() {
		t.Errorf("newest: first %v, other file %v, second %v; want false, true, true", first(), otherFile(), second())
	}
}
