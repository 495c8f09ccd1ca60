package checks

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A crashingApp is a service with one check at the default interval, in virtual time.
type crashingApp struct {
	checker *Checker
	up      atomic.Bool
	passes  atomic.Int32
}

func startCrashingApp(t *testing.T, rise int) *crashingApp {
	a := new(crashingApp)
	a.up.Store(true)
	a.checker = Start(Config{Dial: func(context.Context, string, string) (net.Conn, error) {
		if !a.up.Load() {
			return nil, errors.New("refused")
		}
		a.passes.Add(1)
		conn, _ := net.Pipe()
		return conn, nil
	}})
	t.Cleanup(a.checker.Close)
	if err := a.checker.Set("web", Spec{TCP: "127.0.0.1:8080", Rise: rise}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second)
	return a
}

func (a *crashingApp) isHealthy() bool {
	status, _ := a.checker.Status("web")
	return status.Health == Passing
}

// start starts the application, and waits until it passes a probe.
func (a *crashingApp) start(reasons ...Reason) {
	a.passes.Store(0)
	a.up.Store(true)
	for _, reason := range reasons {
		a.checker.Recheck("web", reason)
	}
	for a.passes.Load() == 0 {
		time.Sleep(50 * time.Millisecond)
	}
}

// crash stops the application, and waits until it is out of rotation.
func (a *crashingApp) crash() {
	a.up.Store(false)
	time.Sleep((DefaultFall + 1) * DefaultInterval)
}

// crashLoop starts the application ten times, and lets it run for 2 s after its first pass each
// time. It returns how many of those runs got into rotation.
func (a *crashingApp) crashLoop(reasons ...Reason) (returns int) {
	for range 10 {
		a.crash()
		a.start(reasons...)
		time.Sleep(2 * time.Second)
		if a.isHealthy() {
			returns++
		}
	}
	return returns
}

func TestCrashLoopingServiceReturnsToRotationALimitedNumberOfTimes(t *testing.T) {
	nothing := func(*crashingApp) {}
	stable := func(*crashingApp) { time.Sleep(time.Minute) }
	registeringLoop := func(a *crashingApp) { a.crashLoop(Registered) }
	for _, tt := range []struct {
		name        string
		rise        int
		before      func(*crashingApp)
		atEachStart []Reason
		wantReturns int
	}{
		{name: "never stable", before: nothing},
		{name: "stable before", before: stable, wantReturns: 1},
		{name: "long in rotation, but failing every other probe", before: func(a *crashingApp) {
			for range 20 {
				a.up.Store(false)
				time.Sleep(DefaultInterval * 3 / 2)
				a.start()
			}
		}},
		{name: "undrained long before it starts", wantReturns: 1, before: func(a *crashingApp) {
			a.crash()
			a.checker.Recheck("web", Undrained)
		}},
		{name: "registers at each start", before: nothing, atEachStart: []Reason{Registered}, wantReturns: 2},
		{name: "registers, and was stable since its last loop", atEachStart: []Reason{Registered}, wantReturns: 2, before: func(a *crashingApp) {
			registeringLoop(a)
			stable(a)
		}},
		{name: "its port reopens at each start", before: nothing, atEachStart: []Reason{Reopened}, wantReturns: 1},
		{name: "reopens, and was stable since its last loop", atEachStart: []Reason{Reopened}, wantReturns: 1, before: func(a *crashingApp) {
			a.crashLoop(Reopened)
			stable(a)
		}},
		{name: "reopening leaves the returns of a registration", atEachStart: []Reason{Registered}, wantReturns: 2, before: func(a *crashingApp) {
			a.crashLoop(Reopened)
		}},
		{name: "an undrain always counts", before: registeringLoop, atEachStart: []Reason{Undrained}, wantReturns: 10},
		{name: "explicit rise", rise: DefaultRise, before: stable, atEachStart: []Reason{Registered, Undrained}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := startCrashingApp(t, tt.rise)
				tt.before(a)
				if got := a.crashLoop(tt.atEachStart...); got != tt.wantReturns {
					t.Errorf("the service returned to rotation %d times, want %d", got, tt.wantReturns)
				}
			})
		})
	}
}

func TestRecheckDoesNotShortenExplicitRiseThreshold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startCrashingApp(t, 5)
		time.Sleep(time.Hour)
		a.crash()
		a.start()
		firstPass := time.Now()
		for !a.isHealthy() {
			a.checker.Recheck("web", Registered)
			a.checker.Recheck("web", Undrained)
			time.Sleep(100 * time.Millisecond)
		}
		if took := time.Since(firstPass); took < 35*time.Second || took > 45*time.Second {
			t.Errorf("the service became healthy %v after its first passing probe, want about 40s (four intervals)", took)
		}
	})
}

func TestServerReturnsSoonAfterItsPortReopensOncePerStablePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startCrashingApp(t, 0)
		for period := range 3 {
			a.crash()
			a.up.Store(true)
			a.checker.Recheck("web", Reopened)
			time.Sleep(recheckPause + startingPause + time.Millisecond)
			if !a.isHealthy() {
				t.Errorf("period %d: the server is not healthy %v after its port has opened", period, recheckPause+startingPause)
			}
			time.Sleep(2 * time.Minute)
		}
	})
}
