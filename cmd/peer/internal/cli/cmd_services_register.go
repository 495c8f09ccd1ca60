package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/hint"
)

func registerCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:          "register",
		Synopsis:      "NAME --port PORT [--id ID] [--check URL | --ttl DURATION] [--tag TAG] [--weight N] [--meta K=V] [--at HOST] [--local] [--addr ADDR]",
		ShortSynopsis: "NAME --port PORT",
		Summary:       "register a service on this host",
		Description: `
Announces the service NAME, which runs on the agent's host, to the whole cluster. It
replaces an earlier registration with the same name. If several instances run on one host,
give each an --id. The registration survives a restart of the agent.

The agent checks the health of the service. --check takes http(s)://… (2xx passes, 429
is a warning), tcp://HOST:PORT or grpc://HOST:PORT[/SERVICE]. With several checks the
worst result counts; without any, a closed port makes the service critical. With --ttl the
service reports its health itself, with ` + "`peer services pass NAME`" + `.
` + "`peer help checks`" + ` explains headers, redirects and TLS.`,
		Examples: `
			peer services register web --port 8080 --check http://127.0.0.1:8080/healthz
			peer services register db --port 5432 --check tcp://127.0.0.1:5432 --interval 2s --fall 2
			peer services register batch --port 9000 --ttl 1m
			# a second web server on this host
			peer services register web --id web-2 --port 8081 --tag traefik.enable=true`,
		ExitCodes: []int{exit.Unavailable, exit.Refused},
		Flags: slices.Concat([]cmdline.Flag{
			{Name: "port", Kind: cmdline.Int, Usage: "the instance listens on `PORT`"},
			{Name: "id", Usage: "an `ID` that no other instance on this host has (default: NAME)"},
			{Name: "check", Kind: cmdline.List, Usage: "check its health at `URL`: http(s)://…, tcp://HOST:PORT or grpc://HOST:PORT[/SERVICE]"},
			{Name: "ttl", Kind: cmdline.Duration, Usage: "the service reports its health at least every `DURATION`"},
			{Name: "interval", Kind: cmdline.Duration, Usage: "check every `DURATION` (default 10s)"},
			{Name: "timeout", Kind: cmdline.Duration, Usage: "a check times out after `DURATION` (default 5s, or --interval if shorter)"},
			{Name: "rise", Kind: cmdline.Int, Usage: "healthy after `N` successful checks in a row (default 2)"},
			{Name: "fall", Kind: cmdline.Int, Usage: "unhealthy after `N` failed checks in a row (default 3)"},
			{Name: "expire-after", Kind: cmdline.Duration, Usage: "deregister it when it has been critical for `DURATION` (default: never)"},
		}, checkRequestFlags, clientFlags(
			cmdline.Flag{Name: "tag", Kind: cmdline.List, Usage: "add the tag `TAG`"},
			cmdline.Flag{
				Name: "weight", Kind: cmdline.Int, Usage: "give the instance a share of the requests in proportion to `N`", Default: 1,
			},
			cmdline.Flag{Name: "meta", Kind: cmdline.List, Keyed: true, Usage: "add the metadata `K=V`"},
			cmdline.Flag{Name: "at", Usage: "the instance listens at `HOST` (default: the agent's own address)"},
			cmdline.Flag{Name: "local", Kind: cmdline.Switch, Usage: "announce it on this host only; then --at may be 127.0.0.1"},
			cmdline.Flag{Name: "draining", Kind: cmdline.Switch, Usage: "register it as drained"})),
		Args: []cmdline.Arg{{Name: "NAME"}},
		Run:  action(runRegister),
	}
}

func runRegister(inv *invocation) error {
	r := api.Registration{ID: inv.Flag("id"), Addr: inv.Flag("at"), Tags: inv.List("tag"), Draining: inv.Bool("draining"), Local: inv.Bool("local")}
	port := inv.Int("port")
	weight := inv.Int("weight")
	looksLikeFile := slices.Contains([]string{".json", ".hcl", ".yaml", ".yml"}, filepath.Ext(inv.Args[0]))
	if !inv.IsSet("port") && looksLikeFile {
		return exit.Usagef("this command takes a service name and --port, not a file; save the definition as JSON or YAML in conf.d/NAME.yaml, " +
			"next to peer.yaml, and run `peer reload` (see `peer help moving`)")
	}
	if !inv.IsSet("port") {
		return exit.Usagef("--port is missing")
	}
	if port < 1 || port > 65535 {
		return exit.Usagef("--port %d: want 1 to 65535", port)
	}
	r.Port = uint16(port)
	r.Weight = &weight
	r.ExpireAfterMS = inv.Duration("expire-after").Milliseconds()
	for _, kv := range inv.List("meta") {
		k, v, ok := strings.Cut(kv, "=")
		if !ok || k == "" {
			return exit.Usagef("--meta %q: want KEY=VALUE", kv)
		}
		if r.Meta == nil {
			r.Meta = map[string]string{}
		}
		r.Meta[k] = v
	}
	var err error
	if r.Checks, err = checksFromFlags(inv); err != nil {
		return err
	}
	c, err := inv.locator.Client()
	if err != nil {
		return err
	}
	body, _ := json.Marshal(r) // strings and integers always marshal
	if body, err = c.Raw(inv, http.MethodPut, "/v1/services/"+api.PathSegment(inv.Args[0]), nil, body); err != nil {
		return err
	}
	noteWarnings(inv, body)
	noteRegistrationNotPersisted(inv, c)
	if !r.Draining {
		noteDrained(inv, c, inv.Args[0], cmp.Or(r.ID, inv.Args[0]))
	}
	_, err = fmt.Fprintln(inv.Stdout, "registered", output.Cell(describe.Instance(inv.Args[0], r.ID)))
	return err
}

// noteWarnings prints the warnings in the response to a registration or a deregistration.
func noteWarnings(inv *invocation, body []byte) {
	var doc api.Registered
	_ = json.Unmarshal(body, &doc) // the change has succeeded; only its warnings could be lost
	for _, w := range doc.Warnings {
		inv.Note("%s: %s", w.Text, w.Fix)
	}
}

// noteRegistrationNotPersisted prints a note if the agent stores nothing. It learns that from the
// tags, which every user may read, unlike the settings. The tags also report it when data_dir is
// set but another agent has locked the directory.
func noteRegistrationNotPersisted(inv *invocation, c *api.Client) {
	tags, err := c.Tags(inv)
	if err == nil && !tags.Kept {
		inv.Note("this registration will be lost when the agent restarts, because the agent has no data dir of its own: " +
			"set data_dir in peer.yaml, or start the agent with --data-dir DIR")
	}
}

// noteDrained prints a note if the newly registered instance is drained. An earlier drain of the
// service or the host stays in effect when a service is registered again, which the user may not
// expect.
func noteDrained(inv *invocation, c *api.Client, service, id string) {
	g, err := c.Service(inv, service, api.ServicesQuery{})
	if err != nil {
		return
	}
	for _, inst := range g.Instances {
		if !inst.Self || inst.ID != id || !inst.Draining {
			continue
		}
		fix := hint.Command("peer undrain --service %v", service)
		if st, err := c.Status(inv); err == nil && st.Node.Draining {
			fix = "`peer undrain`"
		}
		inv.Note("%s: %s puts it back", describe.WithDrainReason(service+" is out of rotation", inst.DrainReason), fix)
	}
}

func deregisterCommand() *cmdline.Command {
	return &cmdline.Command{
		Name: "deregister", Synopsis: "[--addr ADDR] NAME", Summary: "remove a registered service",
		Disruptive:  true,
		Description: "Removes the service NAME, or the instance with that id, if it was registered at runtime.\nTo remove a service from the configuration, edit peer.yaml.",
		Examples:    "\n\t\t\tpeer services deregister web",
		ExitCodes:   []int{exit.Negative, exit.Unavailable, exit.Refused},
		Flags:       clientFlags(),
		Args:        []cmdline.Arg{{Name: "NAME", Complete: completeLocalServices}},
		Run: action(func(inv *invocation) error {
			c, err := inv.locator.Client()
			if err != nil {
				return err
			}
			body, err := c.Raw(inv, http.MethodDelete, "/v1/services/"+api.PathSegment(inv.Args[0]), nil, nil)
			if err != nil {
				return err
			}
			noteWarnings(inv, body)
			_, err = fmt.Fprintln(inv.Stdout, "deregistered", output.Cell(inv.Args[0]))
			return err
		}),
	}
}
