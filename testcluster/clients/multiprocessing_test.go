//go:build linux

package clients_test

import (
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
)

func TestPythonClientWorksInAMultiprocessingPool(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	for _, method := range []string{"fork", "spawn"} {
		t.Run(method, func(t *testing.T) {
			inEach(t, []string{"python"}, func(h *host) {
				p := h.startPythonServer("python3", "-u", "testdata/pool.py", method, h.write("counter", "0"))
				p.expect("counted 100", "held True True", "lock-held", "ports 8000")
				p.exits()
				h.awaitHealth("")
			})
		})
	}
}
