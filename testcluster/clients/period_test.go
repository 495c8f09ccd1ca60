//go:build linux

package clients_test

import (
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/testcluster/slow"
)

// digestCommand returns the command line for the guide's recipe "Run a job once per period".
func (h *host) digestCommand() []string {
	switch h.language {
	case "go":
		return []string{h.buildGoPage(), "digest"}
	case "node":
		program := strings.Replace(nodePagePrograms()["digest.mjs"], "@peerhq/client", must(filepath.Abs("../../agent/api/node/index.js")), 1)
		return []string{"node", h.write("digest.mjs", program)}
	}
	programs := h.programsOf("cmd/peer/manual/python.md", "python")
	i := slices.IndexFunc(programs, func(p string) bool { return strings.Contains(p, `"digest"`) })
	return []string{"env", "PYTHONPATH=../../agent/api/python", "python3", "-B", h.write("digest.py", programs[i])}
}

// Three workers start a second apart, and Redis is down when the first one starts.
func TestPeriodicRecipeRunsOnceAcrossARedisRestart(t *testing.T) {
	slow.Full(t)
	inEach(t, []string{"python", "node", "go"}, func(h *host) {
		command := h.digestCommand()
		h.redis.Cut()
		var workers []*process
		for range 3 {
			workers = append(workers, h.start(h.env, command...))
			time.Sleep(time.Second)
			h.redis.Heal()
		}
		runs := 0
		for _, p := range workers {
			p.exits()
			runs += strings.Count(string(must(io.ReadAll(p.lines))), "sending")
		}
		if runs != 1 {
			h.Errorf("the job ran %d times, want once", runs)
		}
	})
}
