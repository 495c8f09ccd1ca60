//go:build linux

package clients_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// Two servers follow the first recipe of their language's page, and one of them freezes. That one
// must leave the rotation, and the other must stay.
func TestFirstRecipeTakesAHungServerOutOfRotation(t *testing.T) {
	slow.Full(t) // three probes take half a minute to time out
	inEach(t, []string{"python", "node", "go"}, func(h *host) {
		startServer := h.firstRecipe()
		inRotation := func() []api.ServiceInstance {
			web, _ := h.client.Service(h.Context(), "web", api.ServicesQuery{Eligible: true})
			return web.Instances
		}
		startServer()
		h.await("the first server is in rotation", func() bool { return len(inRotation()) == 1 })
		bystander := inRotation()[0].ID
		hung := startServer()
		h.await("both servers are in rotation", func() bool { return len(inRotation()) == 2 })

		hung.suspend()
		testenv.Poll(2*time.Minute, 100*time.Millisecond, func() bool { return len(inRotation()) < 2 })
		if got := inRotation(); len(got) != 1 || got[0].ID != bystander {
			h.Errorf("instances in rotation after one server froze = %+v, want only %s", got, bystander)
		}
	})
}

// firstRecipe returns a function that starts the first program of the language's page, as an instance
// of web on a free port.
func (h *host) firstRecipe() func() *process {
	switch h.language {
	case "go":
		binary := h.buildGoPage()
		return func() *process { return h.start(h.env, binary, "server") }
	case "node":
		check(os.CopyFS(h.path("node_modules/@peerhq/client"), os.DirFS("../../agent/api/node")))
		program := h.write("server.cjs", nodePagePrograms()["server.cjs"])
		return func() *process { return h.start(append(h.env, "PORT=0"), "node", program) }
	}
	h.write("health", "")
	return func() *process {
		port := testenv.FreePort()
		serve := `import http.server as s; s.HTTPServer(("127.0.0.1", ` + port + `), s.SimpleHTTPRequestHandler).serve_forever()`
		edits := strings.NewReplacer(`print("serving on port 8000")`, serve, "8000", port, `"shop"`, `"web"`)
		program := edits.Replace(h.programsOf("cmd/peer/manual/python.md", "python")[0])
		env := append(h.env, "PYTHONPATH="+testenv.ModuleRoot()+"/agent/api/python")
		return h.start(env, "env", "--chdir", h.dir, "python3", "-B", "-c", program)
	}
}
