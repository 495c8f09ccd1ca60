//go:build linux

package clients_test

import (
	"os/exec"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// uWSGI forks without resetting the GIL, so its workers hang if a thread in the master was waiting
// for the GIL.
func TestLockAtImportLeavesNoThread(t *testing.T) {
	inEach(t, []string{"python"}, func(h *host) { h.drive("threads-after-lock").expect("MainThread", "MainThread") })
}

// A lock acquired before uWSGI forks starts its renewals through a different code path.
func TestLockAtImportIsRenewed(t *testing.T) {
	inEach(t, []string{"python"}, func(h *host) { h.drive("renew-before-fork").expect("held True") })
}

// On exit, asyncio.run cancels all tasks, including the client's own. The instance must still be
// deregistered.
func TestCancellingAllTasksDeregistersTheInstance(t *testing.T) {
	inEach(t, asyncio, func(h *host) {
		h.drive("cancel-all").expect("aborted")
		if got := h.health(); got != "" {
			h.Errorf("the instance is still listed as %s, want it removed", got)
		}
	})
}

func TestServiceStaysAnnouncedWhenAForkedChildExits(t *testing.T) {
	inEach(t, asyncio, func(h *host) { h.drive("fork-and-exit").expect("child exited", "ports 8000") })
}

func TestLockIsReleasedIfItsRenewalCannotStart(t *testing.T) {
	inEach(t, []string{"python"}, func(h *host) {
		h.drive("no-more-threads").expect("can't start new thread")
		if holder := h.lock("demo").Holder; holder != nil {
			h.Errorf("the lock is still held by %+v", holder)
		}
	})
}

func TestPythonLocksWorkWithGeventAndNativeThreads(t *testing.T) {
	slow.Full(t)
	const systemPython = "/usr/bin/python3"
	if err := exec.Command(systemPython, "-c", "import gevent").Run(); err != nil {
		testenv.Unavailable(t, "gevent", "needs python3-gevent")
	}
	inEach(t, []string{"python"}, func(h *host) {
		p := h.startPythonServer(systemPython, "-u", "testdata/late_gevent.py")
		p.expect("greenlet True", "native thread True", "greenlet True", "released")
		p.exits()
	})
}

func TestPythonLostEventSignalsLockLoss(t *testing.T) {
	inEach(t, []string{"python"}, func(h *host) { h.startPythonServer("python3", "testdata/lost_event.py").exits() })
}

func TestPythonReadWithoutDeadlineStaysInterruptible(t *testing.T) {
	inEach(t, []string{"python"}, func(h *host) {
		h.start([]string{"PYTHONPATH=../../agent/api/python"}, "python3", "-B", "testdata/endless_read.py").exits()
	})
}
