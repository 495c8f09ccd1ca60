package cron

import (
	"cmp"
	"crypto/rand"
	"time"
)

// BusyBox's crond makes no new call while the last one runs, so a call that waits for a long job must start the later
// minutes itself. It must not under other schedulers, or once that crond has ended, because stopping cron must stop the jobs.

const (
	// lookDelay is how long a waiting call leaves a new minute to cron.
	lookDelay = 5 * time.Second
	// lingerAfter is how long a call must have lasted in its minute to stay for the next look. BusyBox looks for ended calls
	// every ten seconds, and only after it has started a minute's lines, so it takes such a call for running.
	lingerAfter = 45 * time.Second
)

// becomeNewestCall tells the earlier calls for the file at path that this one has come, as happens after an edit of
// BusyBox's crontab. isNewest is false once another call has done the same. It is also false if this user can store
// nothing, because the calls could then multiply.
func becomeNewestCall(path string) (isNewest func() bool) {
	newest := memoryOf[string](path, "call")
	id := rand.Text()
	newest.store(id)
	return func() bool { return newest.load() == id }
}

// runMinutes calls start for minute, and for each later minute that begins before those calls have returned. It starts
// no more minutes once mayStart is false, or stopped is closed. It returns the first error of start.
func runMinutes(minute time.Time, start func(time.Time) error, mayStart func() bool, stopped <-chan struct{}) (first error) {
	began := time.Now()
	results := make(chan error)
	running := 0
	begin := func(minute time.Time) {
		running++
		go func() { results <- start(minute) }()
	}
	begin(minute)
	for isInCharge := mayStart(); isInCharge; {
		if running == 0 && min(time.Since(began), time.Since(minute)) < lingerAfter {
			break
		}
		select {
		case err := <-results:
			running--
			first = cmp.Or(first, err)
		case <-stopped:
			isInCharge = false
		case <-time.After(time.Until(minute.Add(time.Minute + lookDelay))):
			minute = time.Now().Truncate(time.Minute)
			isInCharge = mayStart()
			if isInCharge {
				begin(minute)
			}
		}
	}
	for range running {
		first = cmp.Or(first, <-results)
	}
	return first
}
