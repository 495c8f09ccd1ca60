//go:build linux

package main

import "time"

// detectLimit is how long a death may go unseen.
const detectLimit = 60 * time.Second

// crash kills one of ten agents, and starts it again a second after all others have noticed.
func crash(l *lab) error {
	agents, err := l.whole(10, false)
	if err != nil {
		return err
	}
	for range l.job.Rounds {
		v := victims(agents, 1)
		rest := without(agents, v...)
		l.reached("kill", l.until(kill(v...), detectLimit, rest, noneAlive(v...)), detectLimit)
		if err := l.wait(time.Second); err != nil {
			return err
		}
		restarted, err := l.restart(v[0])
		if err != nil {
			return err
		}
		agents = append(rest, restarted)
		if err := l.settle(agents); err != nil {
			return err
		}
	}
	return nil
}

// cable cuts one of ten hosts off, and mends it when nobody hands it out.
func cable(l *lab) error {
	specs, err := l.hostSpecs(10)
	if err != nil {
		return err
	}
	agents, err := l.wholeOf(specs, false)
	if err != nil {
		return err
	}
	for range l.job.Rounds {
		v := victims(agents, 1)
		rest := without(agents, v...)
		at := time.Now()
		if err := l.cut(v, rest); err != nil {
			return err
		}
		l.reached("cable", l.until(at, detectLimit, rest, noneAlive(v...)), detectLimit)
		if err := l.mend(); err != nil {
			return err
		}
		if err := l.settle(agents); err != nil {
			return err
		}
	}
	return nil
}
