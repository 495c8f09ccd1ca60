package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

// healthTimeout bounds a health check: an agent that takes longer counts as not live.
const healthTimeout = 3 * time.Second

func healthCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "health",
		Synopsis: "[--ready] [--election NAME] [--docker] [-o FORMAT] [--addr ADDR]",
		Summary:  "check that the agent is alive, for HEALTHCHECK and supervisors",
		Description: `
Reports through its exit code whether the agent is live: 0 means yes, 2 means no. An agent
is not live if its membership loop has been stuck for 30 s, and should then be restarted.
Other members, Redis and the disk do not affect liveness. With --ready, the command reports
whether the agent is ready for work, which also depends on its cluster. An agent that does
not respond within three seconds is neither live nor ready.

With --election, it acts as a readiness probe for this host's candidate. The probe passes
while the candidate is working or on standby. It fails if there is no candidate, if its
commands or their checks keep failing, or if it has lost Redis or gossip while other
candidates have not. Problems on other hosts do not count.

It needs no configuration and no shell, so it works in a container that has only this
binary.`,
		Examples: `
			# in a Dockerfile
			HEALTHCHECK --interval=10s CMD ["peer", "health", "--docker"]
			# wait until the agent has joined
			until peer health --ready; do sleep 1; done
			# stop a rollout whose workers crash
			peer health --election mail`,
		ExitCodes: []int{exit.Negative},
		Page:      "kubernetes",
		Flags: clientFlags(
			cmdline.Flag{Name: "ready", Kind: cmdline.Switch, Usage: "ask whether the agent is ready for work"},
			cmdline.Flag{
				Name: "election", NotEmpty: true, Usage: "ask whether this host's candidate in the election `NAME` is ready", Complete: completeElections,
			},
			cmdline.Flag{Name: "docker", Kind: cmdline.Switch, Usage: "exit with 1 instead of 2, which Docker's HEALTHCHECK reserves"},
			outputFlag()),
		Run: action(runHealth),
	}
}

func runHealth(inv *invocation) error {
	f, err := inv.outputFormat()
	if err != nil {
		return err
	}
	condition := "live"
	probe := (*api.Client).Live
	if inv.Bool("ready") {
		condition = "ready"
		probe = (*api.Client).Ready
	}
	election := inv.Flag("election")
	if election != "" {
		condition = "ready"
	}
	var h api.Health
	c, err := inv.locator.Client()
	if err == nil {
		ctx, cancel := context.WithTimeoutCause(inv, healthTimeout, fmt.Errorf("no answer within %v", healthTimeout))
		defer cancel()
		h, err = probe(c, ctx)
		if err == nil && election != "" {
			check := api.Check{Name: "election", Status: api.CheckPass, Text: "this host has a candidate in " + election}
			if why := checkCandidate(ctx, c, election); why != nil {
				h.OK = false
				check.Status = api.CheckFail
				check.Text = why.Error()
			}
			h.Checks = append(h.Checks, check)
		}
	}
	if err != nil {
		h = api.Health{Checks: []api.Check{{Name: "agent", Status: api.CheckFail, Text: err.Error()}}}
	}
	line := condition
	names := []string{condition}
	if !h.OK {
		line = "not " + condition
		names = nil
		for _, check := range h.Checks {
			if check.Status == api.CheckFail {
				line += "; " + check.Text
			}
		}
		line = strings.Replace(line, "; ", ": ", 1)
	}
	body, err := json.Marshal(h)
	if err != nil {
		return err
	}
	err = inv.Print(f, output.Document{Body: append(body, '\n'), Names: names, FillTable: func(t *output.Table, _ bool) { t.Add(output.Plain, line) }})
	switch {
	case err != nil || h.OK:
		return err
	case inv.Bool("docker"):
		return exit.WithCode(exit.Failed, nil)
	}
	return exit.WithCode(exit.Negative, nil)
}
