package main

import (
	"fmt"
	"net"
	"net/http"
	"strconv"

	"github.com/peerhq/peer/agent/api"
	"github.com/urfave/cli/v2"
)

func nextVerb() *verb {
	return &verb{
		name:  "next",
		form:  "[--policy POLICY] [--key KEY] [--tag K=V] [--exclude NAME] [--count N] [--explain] [-o FORMAT] [--addr ADDR] [SERVICE]",
		short: "print the next live peer, or instance of a service",
		long: `
Prints the next live peer in rotation. The next call prints another one, so that
requests from this host are spread over all live peers. Peers that are suspect, failed,
drained or gone are left out.

With SERVICE it prints the HOST:PORT of the next healthy instance; -o table shows more.
Without SERVICE it prints a table on a terminal, and only the name in a script.

--explain takes no turn: it shows the order, and why somebody is left out.

With -o json it prints the body of GET /v1/next, unchanged.`,
		examples: `
			# send one job to whoever is next
			ssh "$(peer next)" run-job
			# the next two, but not this host
			peer next --exclude "$(hostname)" --count 2
			# ask a healthy web server
			curl "http://$(peer next web)/"
			# why is it never web-3's turn?
			peer next --explain web`,
		exits:   []int{exitNo, exitUnavailable, exitRefused},
		group:   groupAsk,
		formats: []string{"addr"},
		flags: clientFlags(
			&cli.StringFlag{Name: "policy", Usage: "choose by `POLICY` (default: each in turn)"},
			&cli.StringFlag{Name: "key", Usage: "for the policy by_key: the same `KEY` gives the same peer"},
			&cli.StringSliceFlag{Name: "tag", Usage: "only on hosts with the tag `K=V` (see peer tags; not a tag of the service); several: all of them"},
			&cli.StringSliceFlag{Name: "exclude", Usage: "not the peer `NAME`"},
			&cli.BoolFlag{Name: "explain", Usage: "show the order, and why somebody is left out; takes no turn"},
			&cli.IntFlag{Name: "count", Usage: "print `N` different peers (default 1)", Value: 1},
			outputFlag("addr (HOST:PORT)")),
		max: 1,
		run: runNext,
	}
}

func runNext(inv *invocation) error {
	f, err := inv.format()
	if err != nil {
		return err
	}
	q := api.NextQuery{
		Explain: inv.cli.Bool("explain"),
		Policy:  api.Policy(inv.flag("policy")),
		Key:     inv.flag("key"),
		Exclude: splitAll(inv.flags("exclude")),
		Count:   inv.cli.Int("count"),
	}
	if q.Count < 1 {
		return inv.usage("--count %d: want 1 or more", q.Count)
	}
	if q.Policy == api.PolicyByKey && !inv.has("key") {
		return inv.usage("the policy by_key needs --key")
	}
	if q.Tags, err = inv.tags(); err != nil {
		return err
	}
	if len(inv.args) == 1 {
		q.Service = inv.args[0]
	}
	// Make $(peer next web) and $(peer next) useful in scripts.
	switch {
	case inv.has("output") || q.Explain:
	case q.Service != "":
		f.kind = "addr"
	case !isTerminal(inv.stdout):
		f.kind = "name"
	}
	var n api.Next
	body, err := inv.ask(http.MethodGet, "/v1/next", q.Values(), nil, &n)
	if err != nil {
		return err
	}
	if q.Explain {
		return inv.printStandings(f, body, n)
	}
	var names []string
	for _, p := range n.Peers {
		if f.kind == "addr" {
			if err := inv.printAddr(p.Addr, p.Port); err != nil {
				return err
			}
		}
		names = append(names, p.Name)
	}
	if f.kind == "addr" {
		return nil
	}
	return inv.print(f, document{
		body:  body,
		items: "peers",
		names: names,
		table: func(t *table, wide bool) {
			t.header("NAME", "ADDR", "SERVICE", "PORT", "RTT", "TAGS")
			for _, p := range n.Peers {
				port := ""
				if p.Port != 0 {
					port = strconv.Itoa(int(p.Port))
				}
				t.add(styleNone, p.Name, p.Addr, p.Service, port, rtt(p.RTTMS), pairs(p.Tags))
			}
		},
	})
}

// printStandings prints the state of each peer in the rotation.
func (inv *invocation) printStandings(f format, body []byte, n api.Next) error {
	if f.kind == "addr" {
		return inv.usage("-o addr does not go with --explain")
	}
	var names []string
	for _, x := range n.Explain {
		names = append(names, x.Name)
	}
	return inv.print(f, document{
		body: body, items: "explain", names: names,
		table: func(t *table, wide bool) { drawStandings(t, n, wide) },
	})
}

func drawStandings(t *table, n api.Next, wide bool) {
	head := []string{"TURN", "NAME", "ADDR", "TIER", "SHARE", "WHY"}
	if wide {
		head = append(head, "STRIKES", "LATENCY")
	}
	t.header(head...)
	for _, x := range n.Explain {
		turn, tier, style := "-", string(x.Tier), styleFaint
		if x.Rank >= 0 {
			turn, style = strconv.Itoa(x.Rank+1), styleNone
		}
		if tier == "" {
			tier = "-"
		}
		cells := []string{turn, x.Name, net.JoinHostPort(x.Addr, strconv.Itoa(int(x.Port))), tier, fmt.Sprintf("%.0f%%", 100*x.Share), x.Why}
		if wide {
			cells = append(cells, strconv.Itoa(x.Strikes), rtt(x.LatencyMS))
		}
		t.add(style, cells...)
	}
}
