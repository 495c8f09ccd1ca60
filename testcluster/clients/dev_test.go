//go:build linux

package clients_test

import (
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/testcluster/testenv"
)

// startDevWithSocket starts peer dev on a free port, and returns the socket that this port names.
func (h *host) startDevWithSocket() (dev *process, socket string) {
	dev = h.start([]string{"TMPDIR=" + h.dir}, testenv.Binary(h), "dev", "--nodes=1", "--http=127.0.0.1:0")
	page := dev.expect(".+", ".+", "", `page   http://127.0.0.1:\d+/`)
	response := must(http.Get(page[len("page   "):] + "livez"))
	response.Body.Close()
	socket = response.Header.Get(api.SocketHeader)
	dev.expect("redis .+", "socket unix://"+socket)
	return dev, socket
}

func TestDevFreesAKilledProgramsLockAndRemovesItsSocket(t *testing.T) {
	inEach(t, []string{"go"}, func(h *host) {
		dev, socket := h.startDevWithSocket()
		_, otherSocket := h.startDevWithSocket()
		hold := func(socket string) *process {
			h.env = []string{"PEER_HTTP_ADDR=unix://" + socket}
			p := h.drive("lock", "demo", forMinute, noLimit, exclusive)
			p.acquired()
			return p
		}
		bystander := hold(otherSocket)
		hold(socket).end(syscall.SIGKILL)
		hold(socket).release()

		dev.end(syscall.SIGINT)
		if _, err := os.Stat(filepath.Dir(socket)); !os.IsNotExist(err) {
			h.Errorf("Stat(the socket's directory) after Ctrl-C = %v, want it removed", err)
		}
		bystander.release()
	})
}
