package devcluster

import (
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/shard"
)

// A demoServer answers HTTP for the sample services of `peer dev`, so that an address from
// `peer next` can be called. Each shard has its own port. All members run on one host, so they
// share this server; a port answers for the shard's current owner.
type demoServer struct {
	firstPort int
	server    http.Server
	serving   sync.WaitGroup
	responses sync.Map // maps a port (int) to its response body (string)
}

// maxPortSearches is high because closed connections keep their ports for a minute, so that few ranges
// are free on a busy host.
const maxPortSearches = 2000

// startDemoServer serves HTTP on n consecutive loopback ports.
func startDemoServer(n int) (*demoServer, error) {
	listeners, err := listenConsecutive(n)
	for try := 1; err != nil && try < maxPortSearches; try++ { // one of the ports was in use
		listeners, err = listenConsecutive(n)
	}
	if err != nil {
		return nil, fmt.Errorf("listen on %d ports for the demo: %w", n, err)
	}
	s := &demoServer{firstPort: portOf(listeners[0].Addr())}
	s.server.Handler = s
	s.server.ReadHeaderTimeout = 10 * time.Second
	for _, l := range listeners {
		s.serving.Go(func() { _ = s.server.Serve(l) }) // Serve returns when close is called
	}
	return s, nil
}

// listenConsecutive listens on n consecutive loopback ports; the kernel chooses the first.
func listenConsecutive(n int) ([]net.Listener, error) {
	var out []net.Listener
	for port := 0; len(out) < n; port = portOf(out[0].Addr()) + len(out) {
		l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
		if err != nil {
			for _, l := range out {
				l.Close()
			}
			return nil, err
		}
		out = append(out, l)
	}
	return out, nil
}

func portOf(addr net.Addr) int { return addr.(*net.TCPAddr).Port }

// setOwner makes port respond with a line that names the shard and its owner, until stop is called.
func (s *demoServer) setOwner(port int, election string, owned shard.Shard, node string) (stop func()) {
	answer := fmt.Sprintf("%s/%d on %s, fence %d\n", election, owned.Index, node, owned.Fence)
	s.responses.Store(port, answer)
	return func() { s.responses.CompareAndDelete(port, answer) }
}

// ServeHTTP responds with the current owner of the port that received the request.
func (s *demoServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	answer, ok := s.responses.Load(portOf(r.Context().Value(http.LocalAddrContextKey).(net.Addr)))
	if !ok {
		http.Error(w, "this shard has no owner", http.StatusServiceUnavailable)
		return
	}
	fmt.Fprint(w, answer)
}

func (s *demoServer) close() {
	s.server.Close()
	s.serving.Wait()
}
