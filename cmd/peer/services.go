package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/describe"
	"github.com/urfave/cli/v2"
)

func servicesVerb() *verb {
	return &verb{
		name:  "services",
		form:  "[--eligible] [--local] [--tag TAG] [-o FORMAT] [--addr ADDR] [NAME] | register|deregister|pass …",
		short: "list services and their health; register one",
		long: `
Lists all instances of the services in the cluster, or of the service NAME, host by
host.

` + "`peer next NAME`" + ` returns instances whose health is passing. Instances with a warning are
used only if no others are left, and critical or draining ones never (see ` + "`peer drain`" + `).

Services are configured in the agent's peer.yaml, or registered while it runs. With -o
json it prints the body of GET /v1/services, unchanged; -o addr prints one HOST:PORT a
line. ` + "`peer help discovery`" + ` explains services from the beginning.`,
		examples: `
			# everything
			peer services
			# where does web run, and is it well?
			peer services web
			# the addresses of those that are, for a script
			peer services --eligible -o addr web
			# announce a service beside this agent, checked every 10 s
			peer services register web --port 8080 --check http://127.0.0.1:8080/healthz`,
		exits:   []int{exitNo, exitUnavailable, exitRefused},
		group:   groupAsk,
		formats: []string{"addr"},
		flags: clientFlags(
			&cli.BoolFlag{Name: "eligible", Usage: "only instances in rotation"},
			&cli.BoolFlag{Name: "local", Usage: "only those on this host, with the results of their checks"},
			&cli.StringFlag{Name: "tag", Usage: "only those with the tag `TAG`"},
			outputFlag("addr (HOST:PORT)")),
		max:   1,
		run:   runServices,
		verbs: []*verb{registerVerb(), deregisterVerb(), passVerb(), loadVerb(), servicesDrainVerb()},
	}
}

func (inv *invocation) printAddr(addr string, port uint16) error {
	_, err := fmt.Fprintln(inv.stdout, cell(net.JoinHostPort(addr, strconv.Itoa(int(port)))))
	return err
}

func runServices(inv *invocation) error {
	f, err := inv.format()
	if err != nil {
		return err
	}
	q := api.ServicesQuery{Eligible: inv.cli.Bool("eligible"), Tag: inv.flag("tag")}
	var doc api.Services
	body, err := inv.ask(http.MethodGet, "/v1/services", q.Values(), nil, &doc)
	if err != nil {
		return err
	}
	local := inv.cli.Bool("local")
	if len(inv.args) == 1 || local {
		doc.Services = slices.DeleteFunc(doc.Services, func(g api.ServiceGroup) bool { return len(inv.args) == 1 && g.Name != inv.args[0] })
		for i := range doc.Services {
			g := &doc.Services[i]
			g.Instances = slices.DeleteFunc(g.Instances, func(x api.ServiceInstance) bool { return local && !x.Self })
		}
		doc.Services = slices.DeleteFunc(doc.Services, func(g api.ServiceGroup) bool { return len(g.Instances) == 0 })
		if body, err = json.Marshal(doc); err != nil {
			return err
		}
		body = append(body, '\n')
	}
	if f.kind == "addr" {
		for _, g := range doc.Services {
			for _, i := range g.Instances {
				if err := inv.printAddr(i.Addr, i.Port); err != nil {
					return err
				}
			}
		}
	} else {
		var names []string
		for _, g := range doc.Services {
			names = append(names, g.Name)
		}
		err = inv.print(f, document{
			body: body, items: "services", names: names,
			table: func(t *table, wide bool) { drawServices(t, doc, wide, local) },
		})
	}
	if err == nil && len(doc.Services) == 0 {
		switch {
		case q.Eligible:
			inv.note("no instance in rotation matches; without --eligible you see all, with their health")
		case q.Tag != "":
			inv.note("no service matches; --tag is about tags of services, and `peer members --wide` shows those of hosts")
		default:
			inv.note("no service matches; announce one with `peer services register`")
		}
		return withCode(exitNo, nil)
	}
	return err
}

func drawServices(t *table, doc api.Services, wide, local bool) {
	head := []string{"SERVICE", "NODE", "ADDR", "HEALTH", "WEIGHT", "TAGS"}
	if wide {
		head = append(head, "ELIGIBLE", "STATE", "META")
	}
	if local {
		head = append(head, "FROM", "CHECK", "FOUND")
	}
	t.header(head...)
	for _, g := range doc.Services {
		for _, i := range g.Instances {
			node, health, style := i.Node, string(i.Health), styleNone
			if i.Self {
				node += " *"
			}
			if health == "" {
				health = "-"
			}
			switch {
			case i.State != api.StateAlive:
				health, style = string(i.State), styleBad
			case i.Health == api.HealthCritical:
				style = styleBad
			case i.Health == api.HealthWarning || i.Draining:
				style = styleWarn
			}
			if i.Draining {
				health += ", " + describe.Drain("draining", i.DrainReason)
			}
			cells := []string{describe.Instance(g.Name, i.ID), node, net.JoinHostPort(i.Addr, strconv.Itoa(int(i.Port))), health, strconv.Itoa(i.Weight), strings.Join(i.Tags, ",")}
			if wide {
				cells = append(cells, strconv.FormatBool(i.Eligible), string(i.State), pairs(i.Meta))
			}
			if local {
				from, check, found := "", "-", "-"
				if i.Local != nil {
					from = string(i.Local.Origin)
					if i.Local.HostOnly {
						from += ", this host only"
					}
					if k := i.Local.Check; k != nil {
						check, found = string(k.Kind)+" "+k.Target, k.Output
					}
					if n := len(i.Local.Checks); n > 1 {
						check += fmt.Sprintf(", worst of %d", n)
					}
				}
				cells = append(cells, from, check, found)
			}
			t.add(style, cells...)
		}
	}
}

func registerVerb() *verb {
	return &verb{
		name:  "register",
		form:  "NAME --port PORT [--id ID] [--check URL | --ttl DURATION] [--tag TAG] [--weight N] [--meta K=V] [--at HOST] [--local] [--addr ADDR]",
		short: "register a service of this host",
		long: `
Announces the service NAME, which runs on the agent's host, to the whole cluster. It
replaces an earlier registration with the same name. If several instances run on one
host, give each an --id. With a data directory the agent keeps the registration over a
restart.

The agent checks the health of the service. --check takes http(s)://… (2xx passes, 429
is a warning), tcp://HOST:PORT or grpc://HOST:PORT[/SERVICE]. With several checks the
worst result counts; without any the service always passes. With --ttl the service
reports its health itself, with ` + "`peer services pass NAME`" + `.`,
		examples: `
			peer services register web --port 8080 --check http://127.0.0.1:8080/healthz
			peer services register db --port 5432 --check tcp://127.0.0.1:5432 --interval 2s --fall 2
			peer services register batch --port 9000 --ttl 1m
			# a second web server on this host
			peer services register web --id web-2 --port 8081 --tag traefik.enable=true`,
		exits: []int{exitUnavailable, exitRefused},
		flags: clientFlags(
			&cli.IntFlag{Name: "port", Usage: "it listens on `PORT`"},
			&cli.StringFlag{Name: "id", Usage: "an `ID` that no other instance on this host has (default: NAME)"},
			&cli.StringSliceFlag{Name: "check", Usage: "check its health at `URL`: http(s)://…, tcp://HOST:PORT or grpc://HOST:PORT[/SERVICE]"},
			&cli.DurationFlag{Name: "ttl", Usage: "the service reports its health at least every `DURATION`"},
			&cli.DurationFlag{Name: "interval", Usage: "check every `DURATION` (default 10s)"},
			&cli.DurationFlag{Name: "timeout", Usage: "a check fails after `DURATION` (default 5s, or --interval if that is less)"},
			&cli.IntFlag{Name: "rise", Usage: "healthy after `N` successful checks in a row (default 2)"},
			&cli.IntFlag{Name: "fall", Usage: "unhealthy after `N` failed checks in a row (default 3)"},
			&cli.StringSliceFlag{Name: "tag", Usage: "add the tag `TAG`"},
			&cli.IntFlag{Name: "weight", Usage: "its share `N` of the turns, with policies such as weighted; round_robin ignores it", Value: 1},
			&cli.StringSliceFlag{Name: "meta", Usage: "add the metadata `K=V`"},
			&cli.StringFlag{Name: "at", Usage: "it listens at `HOST` (default: the agent's own address)"},
			&cli.BoolFlag{Name: "local", Usage: "announce it on this host only; then --at may be 127.0.0.1"},
			&cli.BoolFlag{Name: "draining", Usage: "register it as drained"}),
		min: 1, max: 1,
		run: runRegister,
	}
}

func runRegister(inv *invocation) error {
	r := api.Registration{ID: inv.flag("id"), Addr: inv.flag("at"), Tags: inv.flags("tag"), Draining: inv.cli.Bool("draining"), Local: inv.cli.Bool("local")}
	port, weight := inv.cli.Int("port"), inv.cli.Int("weight")
	if !inv.has("port") {
		return inv.usage("--port is missing")
	}
	if port < 1 || port > 65535 {
		return inv.usage("--port %d: want 1 to 65535", port)
	}
	r.Port, r.Weight = uint16(port), &weight
	for _, kv := range inv.flags("meta") {
		k, v, ok := strings.Cut(kv, "=")
		if !ok || k == "" {
			return inv.usage("--meta %q: want KEY=VALUE", kv)
		}
		if r.Meta == nil {
			r.Meta = map[string]string{}
		}
		r.Meta[k] = v
	}
	var err error
	if r.Checks, err = inv.checks(); err != nil {
		return err
	}
	c, err := inv.client()
	if err != nil {
		return err
	}
	if err := c.Register(inv, inv.args[0], r); err != nil {
		return err
	}
	if !api.HasDNSName(inv.args[0]) {
		inv.note("DNS clients cannot find %q: its name may have only letters, digits and '-' for that", inv.args[0])
	} else if st, err := c.Status(inv); err == nil {
		for _, w := range st.Warnings {
			if w.Code == "service_case" && strings.Contains(w.Text, strconv.Quote(inv.args[0])) {
				inv.note("%s: %s", w.Text, w.Fix)
			}
		}
	}
	if !r.Draining {
		inv.noteDrained(c, inv.args[0], cmp.Or(r.ID, inv.args[0]))
	}
	_, err = fmt.Fprintln(inv.stdout, "registered", cell(describe.Instance(inv.args[0], r.ID)))
	return err
}

// noteDrained says that the instance of a service on the agent's host is drained. That
// outlives its registration.
func (inv *invocation) noteDrained(c *api.Client, service, id string) {
	g, err := c.Service(inv, service, api.ServicesQuery{})
	if err != nil {
		return
	}
	for _, i := range g.Instances {
		if !i.Self || i.ID != id || !i.Draining {
			continue
		}
		fix := "peer undrain --service " + service
		if st, err := c.Status(inv); err == nil && st.Node.Draining {
			fix = "peer undrain"
		}
		inv.note("%s: `%s` puts it back", describe.Drain(service+" is out of rotation", i.DrainReason), fix)
	}
}

// checks returns the checks that the flags define.
func (inv *invocation) checks() ([]api.ServiceCheck, error) {
	for _, name := range []string{"ttl", "interval", "timeout"} {
		if d := inv.cli.Duration(name); inv.has(name) && d < time.Millisecond {
			return nil, inv.usage("--%s %v: want a time such as 10s", name, d)
		}
	}
	for _, name := range []string{"rise", "fall"} {
		if n := inv.cli.Int(name); inv.has(name) && n < 1 {
			return nil, inv.usage("--%s %d: want 1 or more", name, n)
		}
	}
	ms := func(name string) int64 { return inv.cli.Duration(name).Milliseconds() }
	how := api.ServiceCheck{IntervalMS: ms("interval"), TimeoutMS: ms("timeout"), Rise: inv.cli.Int("rise"), Fall: inv.cli.Int("fall")}
	var out []api.ServiceCheck
	for _, check := range inv.flags("check") {
		k := how
		scheme, rest, _ := strings.Cut(check, "://")
		switch scheme {
		case "http", "https":
			k.HTTP = check
		case "tcp":
			k.TCP = rest
		case "grpc":
			k.GRPC = rest
		default:
			return nil, inv.usage("--check %q: want http://…, https://…, tcp://HOST:PORT or grpc://HOST:PORT[/SERVICE]", check)
		}
		out = append(out, k)
	}
	switch ttl := ms("ttl"); {
	case ttl != 0 && len(out) == 0:
		how.TTLMS = ttl
		out = append(out, how)
	case ttl != 0:
		out = append(out, api.ServiceCheck{TTLMS: ttl})
	case len(out) == 0 && how != (api.ServiceCheck{}):
		out = append(out, how) // the agent reports what is missing
	}
	return out, nil
}

func deregisterVerb() *verb {
	return &verb{
		name: "deregister", form: "[--addr ADDR] NAME", short: "remove a registered service",
		long:     "Removes the service NAME, or the instance with that id, that was registered while the agent ran.\nTo remove a service from the configuration, edit peer.yaml.",
		examples: "\n\t\t\tpeer services deregister web",
		exits:    []int{exitNo, exitUnavailable, exitRefused},
		flags:    clientFlags(),
		min:      1, max: 1,
		run: func(inv *invocation) error {
			c, err := inv.client()
			if err != nil {
				return err
			}
			if err := c.Deregister(inv, inv.args[0]); err != nil {
				return err
			}
			_, err = fmt.Fprintln(inv.stdout, "deregistered", cell(inv.args[0]))
			return err
		},
	}
}

func passVerb() *verb {
	return &verb{
		name: "pass", form: "[--warning | --critical] [--output TEXT] [--addr ADDR] NAME", short: "report the health of a service with a ttl",
		long:     "Reports that the service NAME, or the instance with that id, is healthy, or its other health.\nThe report is valid for the ttl with which the service was registered.\nAfter a restart of the agent the service is critical until its next report.",
		examples: "\n\t\t\tpeer services pass batch\n\t\t\tpeer services pass batch --warning --output 'queue is long'",
		exits:    []int{exitNo, exitUnavailable, exitRefused},
		flags: clientFlags(
			&cli.BoolFlag{Name: "warning", Usage: "used only if no other instance is left"},
			&cli.BoolFlag{Name: "critical", Usage: "out of rotation"},
			&cli.StringFlag{Name: "output", Usage: "a `TEXT` that explains it"}),
		min: 1, max: 1,
		run: func(inv *invocation) error {
			r := api.PassRequest{Output: inv.flag("output")}
			switch {
			case inv.cli.Bool("warning") && inv.cli.Bool("critical"):
				return inv.usage("--warning and --critical: give one of them")
			case inv.cli.Bool("warning"):
				r.Health = api.HealthWarning
			case inv.cli.Bool("critical"):
				r.Health = api.HealthCritical
			}
			c, err := inv.client()
			if err != nil {
				return err
			}
			return c.Pass(inv, inv.args[0], r)
		},
	}
}
