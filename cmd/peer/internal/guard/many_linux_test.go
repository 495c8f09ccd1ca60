package guard_test

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
)

// Guards started concurrently by one process do not inherit each other's descriptors, and killing
// one guard does not affect the others.
func TestConcurrentGuardsAreIndependent(t *testing.T) {
	first, err := run(t, "exec sleep 60", nil)
	if err != nil {
		t.Fatal(err)
	}
	others := make([]*guard.Guard, 8)
	var wg sync.WaitGroup
	for i := range others {
		wg.Go(func() {
			var err error
			if others[i], err = run(t, "exec sleep 60", nil); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if t.Failed() {
		return
	}
	for _, g := range others {
		fds, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", g.PID()))
		for _, fd := range fds {
			// Guards use descriptors from 100 up. Ignore those that this process has open, which it may
			// have inherited.
			if _, err := os.Lstat("/proc/self/fd/" + fd.Name()); err != nil && len(fd.Name()) > 2 {
				t.Errorf("a command has inherited descriptor %s", fd.Name())
			}
		}
	}

	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", first.PID()))
	var parent int
	if err == nil {
		_, err = fmt.Sscan(strings.Fields(string(stat))[3], &parent)
	}
	if err != nil {
		t.Fatal(err)
	}
	_ = syscall.Kill(parent, syscall.SIGKILL)
	if _, err := first.Result(); err == nil {
		t.Error("the death of the guard is not reported")
	}
	for _, g := range others {
		g.Stop(time.Now().Add(time.Minute))
		if r := result(t, g); r.Signal != syscall.SIGTERM || !r.Stopped {
			t.Errorf("another command ended with %+v, want it stopped by SIGTERM", r)
		}
	}
}
