package cli

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/base/hint"
)

func nextCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "next",
		Synopsis: "[--policy POLICY] [--key KEY] [--tag K=V] [--service-tag TAG] [--exclude NAME] [--count N] [--explain] [-o FORMAT] [--addr ADDR] [SERVICE]",
		Summary:  "select the next live member, or instance of a service",
		Description: `
Prints the next live member in rotation. The next call prints another one, so that
requests from this host are spread over all live members. Members that are suspect, failed,
drained or gone are left out.

With SERVICE it prints the HOST:PORT of the next healthy instance; -o table shows more.
If only slow instances are left, it prints one of those.
Without SERVICE it prints a table on a terminal, and only the name in a script.

POLICY is round_robin, weighted, least_loaded, random, by_key, nearest, fastest or owner:
see ` + "`peer help balancing`" + `.

For a SERVICE with shards, --key prints the instance that owns the shard of KEY. It waits up
to five seconds for a handover. If that shard has no owner, the exit code is 2.

--explain shows the order, and why members are left out. It does not advance the rotation.

If this host's agent is restarting, the command waits about five seconds for it. It fails
at once if the agent has been down for longer, or if ADDR is a TCP address.

With -o json it prints the body of GET /v1/next, unchanged.`,
		Examples: `
			# send one job to the next member
			host=$(peer next) && ssh "$host" run-job
			# the next two, but not this host
			peer next --exclude "$(hostname)" --count 2
			# ask a healthy web server
			addr=$(peer next web) && curl -f "http://$addr/"
			# only instances that were registered with --tag canary
			peer next --service-tag canary web
			# which instance owns this customer's shard?
			peer next --key customer-42 jobs
			# why is web-3 never selected?
			peer next --explain web`,
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Refused},
		Page:      "balancing",
		Flags: clientFlags(
			cmdline.Flag{Name: "policy", Usage: "choose by `POLICY` (default: round robin by weight, or by_key with --key)", Complete: completePolicies},
			cmdline.Flag{Name: "key", Usage: "for the policies by_key and owner: the same `KEY` gives the same member"},
			cmdline.Flag{
				Name: "tag", Kind: cmdline.List, Usage: "only on hosts with the tag `K=V` (see peer tags; not a tag of the service); all given tags must match",
			},
			cmdline.Flag{Name: "service-tag", Kind: cmdline.List, Usage: "only instances of SERVICE with the tag `TAG`; all given tags must match"},
			cmdline.Flag{Name: "exclude", Kind: cmdline.List, Usage: "leave out the member `NAME`", Complete: completeMembers},
			cmdline.Flag{Name: "explain", Kind: cmdline.Switch, Usage: "show the order, and why members are left out; does not advance the rotation"},
			cmdline.Flag{Name: "count", Kind: cmdline.Int, Usage: "print `N` different members (default 1)", Default: 1},
			outputFlag("addr")),
		Args: []cmdline.Arg{{Name: "SERVICE", Optional: true, Complete: completeServices}},
		Run:  action(runNext),
	}
}

func runNext(inv *invocation) error {
	f, err := inv.outputFormat("addr")
	if err != nil {
		return err
	}
	q := api.NextQuery{
		Explain: inv.Bool("explain"),
		Policy:  api.Policy(inv.Flag("policy")),
		Key:     inv.Flag("key"),
		Exclude: inv.List("exclude"),
		Count:   inv.Int("count"),
	}
	if q.Count < 1 {
		return exit.Usagef("--count %d: want 1 or more", q.Count)
	}
	needsKey := q.Policy == api.PolicyByKey || q.Policy == api.PolicyOwner
	if needsKey && !inv.IsSet("key") {
		return exit.Usagef("the policy %s needs --key", q.Policy)
	}
	if len(inv.Args) == 1 {
		q.Service = inv.Args[0]
	}
	if err := setNextTags(inv, &q); err != nil {
		return err
	}
	// Make $(peer next web) and $(peer next) useful in scripts.
	switch {
	case inv.IsSet("output") || q.Explain:
	case q.Service != "":
		f.Kind = "addr"
	case !output.IsTerminal(inv.Stdout):
		f.Kind = "name"
	}
	var n api.Next
	var body []byte
	err = inv.locator.AcrossRestart(inv, func() (err error) {
		body, err = inv.request(http.MethodGet, "/v1/next", q.Values(), nil, &n)
		return err
	})
	if err != nil {
		return withServiceTagHint(inv, q.Service, err)
	}
	if q.Explain {
		return printRotation(inv, f, body, n)
	}
	var names []string
	for _, p := range n.Peers {
		if f.Kind == "addr" {
			if err := inv.printAddr(p.Addr, p.Port); err != nil {
				return err
			}
		}
		names = append(names, p.Name)
	}
	if f.Kind == "addr" {
		return nil
	}
	return inv.Print(f, output.Document{
		Body:     body,
		ItemsKey: "peers",
		Names:    names,
		FillTable: func(t *output.Table, wide bool) {
			t.SetHeader("NAME", "ADDR", "SERVICE", "PORT", "RTT", "TAGS")
			for _, p := range n.Peers {
				port := ""
				if p.Port != 0 {
					port = strconv.Itoa(int(p.Port))
				}
				t.Add(output.Plain, p.Name, p.Addr, p.Service, port, output.FormatRTT(p.RTTMS), formatTags(p.Tags))
			}
		},
	})
}

// serviceTagHint returns the advice for a tag of a service that was given as --tag, which is its flag in
// `peer services` and `peer watch`.
func serviceTagHint(tag string) string {
	return "in this command, --tag matches host tags; to match a service tag, use " + hint.Line("--service-tag %v", tag)
}

// setNextTags validates --tag and --service-tag, and puts them into q, which has its Service.
func setNextTags(inv *invocation, q *api.NextQuery) (err error) {
	q.ServiceTags = inv.List("service-tag")
	if slices.Contains(q.ServiceTags, "") {
		return exit.Usagef("--service-tag is empty")
	}
	if len(q.ServiceTags) > 0 && q.Service == "" {
		return exit.Usagef("--service-tag needs a SERVICE; to match a host tag, use --tag KEY=VALUE")
	}
	for _, tag := range inv.List("tag") {
		if q.Service != "" && tag != "" && !strings.Contains(tag, "=") {
			return exit.Usagef("tag %q: want KEY=VALUE; %s", tag, serviceTagHint(tag))
		}
	}
	q.Tags, err = inv.tagFlags()
	return err
}

// withServiceTagHint adds serviceTagHint to the error of a pick that matched nothing, if an instance
// of the service has one of the values of --tag as its own tag.
func withServiceTagHint(inv *invocation, service string, pickErr error) error {
	p, ok := errors.AsType[*api.Problem](pickErr)
	if !ok || p.Kind() != api.KindNoMatch || service == "" {
		return pickErr
	}
	for _, tag := range inv.List("tag") {
		var tagged api.ServiceGroup
		_, err := inv.request(http.MethodGet, "/v1/services/"+api.PathSegment(service), api.ServicesQuery{Tag: tag}.Values(), nil, &tagged)
		if err == nil && len(tagged.Instances) > 0 {
			return hintedError{pickErr, serviceTagHint(tag)}
		}
	}
	return pickErr
}

// printRotation prints the answer to --explain: the selection order, and why members are left out.
func printRotation(inv *invocation, f output.Format, body []byte, n api.Next) error {
	if f.Kind == "addr" {
		return exit.Usagef("-o addr does not go with --explain")
	}
	var names []string
	for _, entry := range n.Explain {
		names = append(names, entry.Name)
	}
	return inv.Print(f, output.Document{
		Body: body, ItemsKey: "explain", Names: names,
		FillTable: func(t *output.Table, wide bool) { drawRotation(t, n, wide) },
	})
}

func drawRotation(t *output.Table, n api.Next, wide bool) {
	head := []string{"TURN", "NAME", "ADDR", "TIER", "SHARE", "WHY"}
	if wide {
		head = append(head, "STRIKES", "LATENCY")
	}
	t.SetHeader(head...)
	for _, entry := range n.Explain {
		position := "-"
		tier := string(entry.Tier)
		style := output.Faint
		if entry.Rank >= 0 {
			position = strconv.Itoa(entry.Rank + 1)
			style = output.Plain
		}
		if tier == "" {
			tier = "-"
		}
		cells := []string{
			position, entry.Name, net.JoinHostPort(entry.Addr, strconv.Itoa(int(entry.Port))), tier, fmt.Sprintf("%.0f%%", 100*entry.Share), entry.Why,
		}
		if wide {
			cells = append(cells, strconv.Itoa(entry.Strikes), output.FormatRTT(entry.LatencyMS))
		}
		t.Add(style, cells...)
	}
}
