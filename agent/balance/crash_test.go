package balance_test

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/testcluster"
)

// serveWeb runs a web server on n's host that answers with n's name.
func serveWeb(w *testcluster.World, n *testcluster.Node) {
	w.Helper()
	l, err := n.Host().ListenContext(w.Context(), "tcp", ":80")
	if err != nil {
		w.Fatal(err)
	}
	s := &http.Server{ErrorLog: discardLog, Handler: http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
		io.WriteString(rw, n.Name)
	})}
	go func() { _ = s.Serve(l) }()
	w.Cleanup(func() { _ = s.Close() })
}

// A client sends 200 requests per second for a minute while hosts crash, lose power, stop and
// restart. No request fails, even when the client's own agent is down.
func TestNoRequestFailsWhileHostsCrash(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := webHosts(w, 6, firstRunsNothing)
		for _, n := range nodes[1:] {
			serveWeb(w, n)
		}
		web := startWatch(w, nodes[0], balance.Config{Service: "web"})
		// The client runs on a separate host, so it survives when its agent is killed.
		program := w.Intruder()
		base := &http.Transport{DialContext: program.DialContext}
		w.Cleanup(base.CloseIdleConnections)
		tr := balance.NewTransport(web)
		tr.Base = base
		tr.TryTimeout = 250 * time.Millisecond
		client := http.Client{Transport: tr}

		back := func(n *testcluster.Node) func() {
			return func() {
				n.Restart(nil)
				serveWeb(w, n)
			}
		}
		script := map[int]func(){ // keyed by the second in which to act
			5:  nodes[1].Kill,
			10: back(nodes[1]),
			15: nodes[2].PowerOff,
			20: nodes[0].Kill,
			25: nodes[3].Kill, // the client's agent is down and cannot report this
			30: func() { nodes[0].Restart(nil) },
			35: back(nodes[3]),
			40: back(nodes[2]),
			45: nodes[4].Stop,
			50: back(nodes[4]),
		}
		answers := map[string]int{}
		var worst time.Duration
		for i := range 60 * 200 {
			if f := script[i/200]; f != nil && i%200 == 0 {
				f()
			}
			began := time.Now()
			resp, err := client.Get("http://web/")
			if err != nil {
				w.Fatalf("GET failed in second %d: %v", i/200, err)
			}
			body, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if err != nil {
				w.Fatalf("reading the body failed in second %d: %v", i/200, err)
			}
			answers[string(body)]++
			worst = max(worst, time.Since(began))
			w.Sleep(5 * time.Millisecond)
		}
		w.Logf("12,000 requests, none failed; the slowest took %v; %v", worst, answers)
		if worst > time.Second {
			w.Errorf("the slowest request took %v, want at most 1s", worst)
		}
		if got := names(web); got != "p1 p2 p3 p4 p5" {
			w.Errorf("final peers = %q, want p1 to p5", got)
		}
	})
}
