//go:build linux

package clients_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func watchesMembers(program string) bool { return strings.Contains(program, "watch_members()") }

// startSecondAgent starts the member b with the tag role=db, and waits until it is in rotation.
func (h *host) startSecondAgent() *process {
	seed := must(h.client.Member(h.Context(), "a")).Addr
	b := h.start(nil, testenv.Binary(h), "agent", "--name=b", "--tag=role=db", "--bind=127.0.0.1:0", "--http=none", "--data-dir=none", "--socket="+h.path("b.sock"), "--join="+seed)
	h.await("b is in rotation", func() bool {
		_, err := h.client.Next(h.Context(), api.NextQuery{Tags: map[string]string{"role": "db"}})
		return err == nil
	})
	return b
}

func TestLivenessCallsTakeHostTagsAndKeys(t *testing.T) {
	inEach(t, guides, func(h *host) {
		h.startSecondAgent()
		for _, port := range []uint16{81, 82} {
			check(h.client.Register(h.Context(), "web", api.Registration{ID: fmt.Sprint(port), Port: port}))
		}
		program := map[string][]string{"python": {pythonWithLibraries, "-B", "testdata/liveness.py"}, "node": {"node", "testdata/liveness.mjs"}}[h.language]
		h.start(append(h.env, "PYTHONPATH=../../agent/api/python"), program...).exits()
		h.await("the agent has the reports", func() bool { return h.standing("81").Strikes > 0 && h.standing("82").LatencyMS != nil })
	})
}

func TestLivenessExampleReactsToAFailedHost(t *testing.T) {
	inEach(t, guides, func(h *host) {
		var p *process
		if h.language == "node" {
			check(os.CopyFS(h.path("node_modules/@peerhq/client"), os.DirFS("../../agent/api/node")))
			p = h.start(h.env, "node", h.write("hosts.mjs", nodePagePrograms()["hosts.mjs"]))
		} else {
			programs := h.programsOf("cmd/peer/manual/python.md", "python")
			program := h.write("hosts.py", programs[slices.IndexFunc(programs, watchesMembers)])
			p = h.start(append(h.env, "PYTHONPATH=../../agent/api/python"), pythonWithLibraries, "-B", program)
		}
		p.expect("alive: a")
		b := h.startSecondAgent()
		p.expect("alive: a b")
		b.end(syscall.SIGKILL)
		for p.expect(`alive: a b|b failed: (crashed|unreachable) 2\d{3}-\d\d-\d\d.*`) == "alive: a b" {
			// b may be suspect first.
		}
		p.expect("alive: a")
	})
}
