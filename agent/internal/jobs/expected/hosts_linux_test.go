package expected

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestOwnHostWasLostAtItsBoot(t *testing.T) {
	var log HostLog
	log.NoteBoot("self")
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		t.Fatal(err)
	}
	want := time.Now().Add(-time.Duration(info.Uptime) * time.Second)
	if got := log.Losses(nil, time.Now())["self"]; got.Sub(want).Abs() > time.Minute {
		t.Errorf("the host was lost at %v, want its boot at %v", got, want)
	}
}
