//go:build linux

package clients_test

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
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

// The embedded Redis has no replication id, so the host's redis.majority_of must not reach it.
func TestDevsLockCommandWorksOnAHostWithMajorityOf(t *testing.T) {
	inEach(t, []string{"go"}, func(h *host) {
		url := "redis://" + h.redis.Addr()
		for _, env := range [][]string{
			{"PEER_CONFIG=" + h.write("peer.yaml", "redis: {majority_of: 3, url: '"+url+"'}")},
			{"PEER_REDIS_MAJORITY_OF=3", "PEER_REDIS_URL=" + url},
			{"PEER_REDIS_MAJORITY_OF=3"},
		} {
			env = append(env, "TMPDIR="+h.dir)
			dev := h.start(env, testenv.Binary(h), "dev", "--nodes=1", "--http=127.0.0.1:0")
			line := ""
			for !strings.Contains(line, " lock ") {
				line = must(dev.lines.ReadString('\n'))
			}
			lock := h.start(env, "sh", "-c", strings.Replace(strings.TrimSpace(line), "sleep 5", "echo locked", 1)+" 2>&1")
			lock.expect("locked")
			lock.exits()
			dev.end(syscall.SIGINT)
		}
	})
}

// Users' fixtures read this line, and may then close the pipe.
func TestDevPrintsItsAddressAndOutlivesItsReader(t *testing.T) {
	inEach(t, []string{"go"}, func(h *host) {
		dev := h.start([]string{"TMPDIR=" + h.dir}, "sh", "-c", `exec "$0" dev --nodes=1 --http=127.0.0.1:0 2>&1`, testenv.Binary(h))
		line := ""
		for !strings.Contains(line, "http://") {
			line = must(dev.lines.ReadString('\n'))
		}
		if !regexp.MustCompile(`^  page   http://127\.0\.0\.1:\d+/\n$`).MatchString(line) {
			h.Errorf("the first line with a URL is %q, want the address of the page", line)
		}
		dev.output.Close()
		dev.signal(syscall.SIGTERM) // makes it write another line
		dev.exits()
	})
}

func TestDevSaysWhenItIgnoresTheAddressInTheEnvironment(t *testing.T) {
	inEach(t, []string{"go"}, func(h *host) {
		h.runIsolated(`set -x
			expect() {
				: >output
				PEER_HTTP_ADDR=$1 "$0" dev --nodes=1 >>output 2>&1 &
				until grep -q Ctrl-C output; do kill -0 $!; sleep 0.05; done
				kill $!; wait
				grep "page   http://127.0.0.1:$2/" output
				test "$(grep -c 'ignoring PEER_HTTP_ADDR' output)" = $3
			}
			expect http://127.0.0.1:17980 7980 1
			expect http://127.0.0.1:7980/ 7980 0
			expect 127.0.0.1:17980 17980 0`, testenv.Binary(h))
	})
}
