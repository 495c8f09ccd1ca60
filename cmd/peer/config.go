package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/urfave/cli/v2"
)

func configVerb() *verb {
	return &verb{
		name:  "config",
		form:  "validate|show|init",
		short: "check the settings, show them, or create a file",
		long: `
Works with the settings that ` + "`peer agent`" + ` would use with the same flags and environment.`,
		group: groupSetup,
		verbs: []*verb{
			{
				name:  "validate",
				form:  "[--strict] [FLAGS of peer agent]",
				short: "check the settings for mistakes",
				long: `
Reads flags, environment variables and files as ` + "`peer agent`" + ` does, including the key and
password files that they name, and prints all mistakes, or else the files that it has
read. It does not test ports and networks: ` + "`peer doctor`" + ` does.

What is valid but probably not meant, such as ${VAR} in a value or a file in conf.d that
is not read, is a warning on standard error. It fails only with --strict.`,
				examples: `
					peer config validate --strict --config /etc/peer/peer.yaml`,
				exits: []int{exitConfig},
				flags: append([]cli.Flag{&cli.BoolFlag{Name: "strict", Usage: "fail on warnings too"}}, flagsOf()...),
				run:   runConfigValidate,
			},
			{
				name:  "show",
				form:  "[-o FORMAT] [--origin] [FLAGS of peer agent] | --running [-o FORMAT] [--addr ADDR]",
				short: "print all settings, and where they come from",
				long: `
Prints all settings in the form of peer.yaml (-o yaml), including defaults, without
passwords. With --origin, and in every other FORMAT, it also shows where each value
comes from: a flag, a variable, a line of a file, or the default.

With --running it asks the running agent, whose settings may be older than the files.
Tags set by ` + "`peer tags`" + ` and a level set by ` + "`peer log-level`" + ` are marked runtime. Only
operators may do this. With -o json it prints the body of GET /v1/config, unchanged.`,
				examples: `
					PEER_HTTP_ADDR=127.0.0.1:7981 peer config show --origin
					# what has the agent taken since the file was edited?
					peer config show --running
					diff <(peer config show) <(peer config show --running -o yaml)`,
				exits:   []int{exitConfig, exitUnavailable, exitRefused},
				formats: []string{"yaml"},
				flags: append(clientFlags(
					outputFlag("yaml"),
					&cli.BoolFlag{Name: "origin", Usage: "say where each setting comes from: a table"},
					&cli.BoolFlag{Name: "running", Usage: "show the settings of the running agent"},
				), flagsOf()...),
				run: runConfigShow,
			},
			{
				name:  "init",
				form:  "[FILE]",
				short: "create a peer.yaml that explains every setting",
				long: `
Prints a peer.yaml with all common settings as comments, with their defaults. With FILE
it writes them to this file, unless it exists; - is standard output.`,
				examples: `
					peer config init /etc/peer/peer.yaml`,
				max: 1,
				run: func(inv *invocation) error {
					if len(inv.args) == 0 || inv.args[0] == "-" {
						_, err := fmt.Fprint(inv.stdout, agent.SampleConfig())
						return err
					}
					if err := writeNew(inv.args[0], agent.SampleConfig(), 0o644); err != nil {
						return err
					}
					inv.note("written to %s", inv.args[0])
					return nil
				},
			},
		},
	}
}

func runConfigValidate(inv *invocation) error {
	e, err := inv.load()
	if err != nil {
		return err
	}
	warnings := e.Config.Warnings()
	inv.warnOf(warnings)
	answer := "the settings are valid\n"
	if len(warnings) > 0 && inv.cli.Bool("strict") {
		answer, err = "", withCode(exitConfig, errors.New("the settings have warnings, which --strict does not allow"))
	}
	for _, file := range e.Files {
		answer += "read " + clean(file) + "\n"
	}
	if len(e.Files) == 0 {
		answer += "no file was read\n"
	}
	return errors.Join(inv.printBody([]byte(answer)), err)
}

// runConfigShow prints the settings even if some have mistakes, to help to find these.
func runConfigShow(inv *invocation) error {
	if err := inv.onlyWith("running", clientFlags(), flagsOf()); err != nil {
		return err
	}
	f, err := inv.format()
	if err != nil {
		return err
	}
	if inv.cli.Bool("running") {
		return inv.printRunning(f)
	}
	e, wrong := inv.load()
	if wrong == nil {
		inv.warnOf(e.Config.Warnings())
	}
	if f.kind == "yaml" || !inv.has("output") && !inv.cli.Bool("origin") {
		b, err := e.YAML()
		if err == nil {
			err = inv.printBody(b)
		}
		return errors.Join(err, wrong)
	}
	s := api.Settings{Schema: api.SchemaSettings}
	for _, v := range e.Values {
		s.Settings = append(s.Settings, api.Setting{Path: v.Path, Value: v.Text, From: v.From})
	}
	body, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return errors.Join(inv.printSettings(f, s, append(body, '\n')), wrong)
}

// printRunning prints the settings of the running agent.
func (inv *invocation) printRunning(f format) error {
	if f.kind == "yaml" {
		c, err := inv.client()
		if err != nil {
			return err
		}
		body, err := c.Raw(inv, http.MethodGet, "/v1/config", url.Values{"format": {"yaml"}}, nil)
		if err != nil {
			return err
		}
		return inv.printBody(body)
	}
	var s api.Settings
	body, err := inv.ask(http.MethodGet, "/v1/config", nil, nil, &s)
	if err != nil {
		return err
	}
	return inv.printSettings(f, s, body)
}

func (inv *invocation) printSettings(f format, s api.Settings, body []byte) error {
	var names []string
	for _, x := range s.Settings {
		names = append(names, x.Path)
	}
	return inv.print(f, document{body: body, items: "settings", names: names, table: func(t *table, _ bool) {
		t.header("SETTING", "VALUE", "FROM")
		for _, x := range s.Settings {
			t.add(styleNone, x.Path, x.Value, x.From)
		}
	}})
}

// onlyWith refuses flags that have no effect: those in with if the flag --name is not
// set, and those in without if it is.
func (inv *invocation) onlyWith(name string, with, without []cli.Flag) error {
	on := inv.cli.Bool(name)
	verb, refused := "needs", with
	if on {
		verb, refused = "does not go with", without
	}
	for _, f := range refused {
		if flag := f.Names()[0]; flag != "config" && inv.has(flag) {
			return inv.usage("--%s %s --%s", flag, verb, name)
		}
	}
	return nil
}
