package guard

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// bootAlarm is a timerfd on CLOCK_BOOTTIME, which keeps counting while the machine is
// suspended. So an idle guard can sleep until its deadline, which matters on a host with
// hundreds of guards.
type bootAlarm struct {
	fd    int
	fired chan time.Time
}

func newAlarm() alarm {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return timerAlarm{}
	}
	a := &bootAlarm{fd: fd, fired: make(chan time.Time)}
	go a.forward(os.NewFile(uintptr(fd), "alarm"))
	return a
}

// forward sends each expiry of timer to a.fired, until the process ends. If the timer cannot be
// read, it fires every pollInterval instead.
func (a *bootAlarm) forward(timer *os.File) {
	var expirations [8]byte
	for {
		if _, err := timer.Read(expirations[:]); err != nil {
			time.Sleep(pollInterval)
		}
		a.fired <- time.Time{}
	}
}

func (a *bootAlarm) after(d time.Duration) <-chan time.Time {
	if err := unix.TimerfdSettime(a.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil); err != nil {
		return timerAlarm{}.after(d)
	}
	return a.fired
}
