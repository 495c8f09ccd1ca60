package e2e

import (
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"
)

// sendFrom connects from the host of a node, and sends b. The connection stays open.
func sendFrom(w *World, from *Node, network, to string, b []byte) net.Conn {
	w.Helper()
	c, err := from.Dial(w.Context(), network, to)
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { c.Close() })
	c.Write(b) // the other end may have closed it already
	return c
}

// checkMemoryGrowth fails the test if attack raises the peak memory of n's process by mb megabytes.
func checkMemoryGrowth(w *World, n *Node, mb uint64, attack func()) {
	w.Helper()
	id := pids(w, n)[0]
	before := fromProc(w, id, procfs.Proc.NewStatus).VmHWM >> 20
	attack()
	after := fromProc(w, id, procfs.Proc.NewStatus).VmHWM >> 20
	w.Logf("peak memory: %d MB before, %d MB after", before, after)
	if after >= before+mb {
		w.Errorf("peak memory grew too much, want less than %d MB more", mb)
	}
}

// An agent without a gossip key receives garbage, a forged member, and 1,000 streams that each
// announce a million members. Its memory stays bounded, and a real member can still join.
func TestGossipPortUnderAttackStillAcceptsJoins(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(3)
		w.Whole(nodes, 5*time.Second)
		start := time.Now()
		evil := w.Place(Spec{Name: "evil"})
		to := nodes[0].Addr()
		checkMemoryGrowth(w, nodes[0], 50, func() {
			for _, b := range [][]byte{forgedAlive("mallory#00000000000000ff"), {4}, slices.Repeat([]byte{255}, 1400)} {
				sendFrom(w, evil, "udp", to, labelled("peer", b))
				sendFrom(w, evil, "tcp", to, labelled("peer", b))
			}
			const million = "\x06\x81\xa5Nodes\xce\x00\x0f\x42\x40" // memberlist's push/pull header
			for range 1000 {
				sendFrom(w, evil, "tcp", to, labelled("peer", []byte(million)))
			}
			nodes = append(nodes, w.Start(Spec{Name: "late", Join: []string{to}}))
			w.Whole(nodes, 5*time.Second)
		})
		if size := w.Status(nodes[0]).Cluster.Size; size != len(nodes) {
			w.Errorf("cluster size after the attack = %d, want %d", size, len(nodes))
		}
		w.Unharmed(start)
	}, namespacesOnly)
}

// An agent stays responsive, with bounded memory, under 1,000 unfinished requests followed by
// 10,000 normal ones, 200 at a time.
func TestEndpointUnderAttackStaysResponsive(t *testing.T) {
	if !long() {
		t.Skip("needs the machine for itself: PEER_TEST_TIER=long")
	}
	runInWorlds(t, func(w *World) {
		const addr = "127.0.0.1:7980"
		n := w.Start(Spec{Name: "p0", Env: []string{"PEER_HTTP_ADDR=" + addr}})
		// Without MaxConnsPerHost, the transport dials spare connections while requests wait. Above
		// 256 connections, the agent closes the silent ones, so it would treat the spares like slow
		// clients.
		client := http.Client{Transport: &http.Transport{DialContext: n.Dial, MaxIdleConnsPerHost: 200, MaxConnsPerHost: 200}}
		defer client.CloseIdleConnections()
		status := func() time.Duration {
			start := time.Now()
			resp, err := client.Get("http://" + addr + "/v1/status")
			if err != nil {
				w.Error(err)
				return 0
			}
			defer resp.Body.Close()
			if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode != http.StatusOK {
				w.Errorf("response = %s, %v, want 200", resp.Status, err)
			}
			return time.Since(start)
		}
		checkMemoryGrowth(w, n, 100, func() {
			var slow []net.Conn
			for range 1000 {
				slow = append(slow, sendFrom(w, n, "tcp", addr, []byte("GET / HTTP/1.1\r\nHost: ")))
			}
			start := time.Now()
			w.Logf("beside 1,000 slow clients a request took %v", status())
			for _, c := range slow {
				c.SetDeadline(start.Add(w.Limit(5 * time.Second)))
				if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
					w.Fatal("a slow client is not cut off")
				}
			}
			w.Logf("the last of them was cut off after %v", time.Since(start))

			took := make([]time.Duration, 10_000)
			var wg sync.WaitGroup
			for part := range slices.Chunk(took, len(took)/200) {
				wg.Go(func() {
					for i := range part {
						part[i] = status()
					}
				})
			}
			wg.Wait()
			slices.Sort(took)
			w.Logf("10,000 requests: p50 %v, p99 %v", took[5000], took[9900])
		})
	}, namespacesOnly)
}
