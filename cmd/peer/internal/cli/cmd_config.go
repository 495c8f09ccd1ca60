package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locate"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/unit"
	"github.com/peerhq/peer/internal/base/sandbox"
)

func configCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:          "config",
		Synopsis:      "validate|show|init",
		ShortSynopsis: "validate|show|init",
		Summary:       "check the settings, show them, or create a file",
		Description: `
Checks or shows an agent's settings, or creates a settings file. validate and show read
flags, environment variables and files in the same way as ` + "`peer agent`" + `.`,
		Page: "configuration",
		Subcommands: []*cmdline.Command{
			{
				Name:          "validate",
				Synopsis:      "[--strict] [FLAGS of peer agent]",
				ShortSynopsis: "[FLAGS of peer agent]",
				Summary:       "check the settings for errors",
				Description: `
Reads flags, environment variables and files as ` + "`peer agent`" + ` does, including the key and
password files that they refer to. It prints every error or, if there are none, the files
that it read. To test ports and the network, use ` + "`peer doctor`" + `.

It warns on standard error about valid but suspicious settings, such as ${VAR} in a value or
a file in conf.d that is not read. It also warns if the permissions of the agent's user or
the systemd sandbox in peer.service would block access to a path or port. Warnings cause a
failure only with --strict, and the permissions of a configuration file outside /etc/peer
never do, because it may be a temporary copy.

It also warns if the agent would refuse locks because they could not be kept exclusive. To
find that out, it reads from Redis, but only if this host's agent already uses that Redis.`,
				Examples: `
					peer config validate --strict --config /etc/peer/peer.yaml`,
				ExitCodes: []int{exit.Config},
				Flags:     append([]cmdline.Flag{{Name: "strict", Kind: cmdline.Switch, Usage: "fail on warnings too"}}, settingFlags()...),
				Run:       action(runConfigValidate),
			},
			{
				Name:          "show",
				Synopsis:      "[-o FORMAT] [--origin] [FLAGS of peer agent] | --running [-o FORMAT] [--addr ADDR]",
				ShortSynopsis: "[FLAGS of peer agent] | --running",
				Summary:       "print all settings, and where they come from",
				Description: `
Prints all settings in the format of peer.yaml (-o yaml), including defaults, without
passwords. With --origin, or with a FORMAT other than yaml, it also shows where each value
comes from: a flag, a variable, a line of a file, or the default.

With --running it asks the running agent, whose settings may be older than the files. Tags
set by ` + "`peer tags`" + ` and a level set by ` + "`peer log-level`" + ` are marked runtime. Only operators
may use --running. With -o json it prints the body of GET /v1/config, unchanged.`,
				Examples: `
					PEER_HTTP_ADDR=127.0.0.1:7981 peer config show --origin
					# has the agent applied the edits to the file?
					peer config show --running
					diff <(peer config show) <(peer config show --running -o yaml)`,
				ExitCodes: []int{exit.Config, exit.Unavailable, exit.Refused},
				Flags: append(clientFlags(
					outputFlag("yaml"),
					cmdline.Flag{Name: "origin", Kind: cmdline.Switch, Usage: "print a table that shows where each setting comes from"},
					cmdline.Flag{Name: "running", Kind: cmdline.Switch, Usage: "show the settings of the running agent"},
				), settingFlags()...),
				Run: action(runConfigShow),
			},
			{
				Name:     "init",
				Synopsis: "[FILE]",
				Summary:  "create a peer.yaml that explains the common settings",
				Description: `
Prints a peer.yaml that lists all common settings and their defaults, commented out. With
FILE, it writes to that file instead, but never overwrites one. Pass - for standard output.`,
				Examples: `
					peer config init /etc/peer/peer.yaml`,
				Args: []cmdline.Arg{{Name: "FILE", Kind: cmdline.Path, Optional: true}},
				Run: action(func(inv *invocation) error {
					if len(inv.Args) == 0 || inv.Args[0] == "-" {
						_, err := fmt.Fprint(inv.Stdout, agent.SampleConfig())
						return err
					}
					if err := writeNewFile(inv.Args[0], agent.SampleConfig(), 0o644); err != nil {
						return err
					}
					inv.Note("written to %s", inv.Args[0])
					return nil
				}),
			},
		},
	}
}

func runConfigValidate(inv *invocation) error {
	effective, err := inv.locator.LoadSettings()
	if err != nil {
		return err
	}
	warnings := append(effective.Config.Warnings(), unitProblems(inv, effective)...)
	if refusal := refusalAfterRestart(inv, effective.Config.Redis); refusal != nil {
		warnings = append(warnings, "the agent would refuse locks: "+refusal.Error())
	}
	inv.Warn(warnings)
	report := "the settings are valid\n"
	if len(warnings) > len(problemsOfCopy(inv, effective)) && inv.Bool("strict") {
		report = ""
		err = exit.WithCode(exit.Config, errors.New("the settings have warnings, which --strict does not allow"))
	}
	for _, file := range effective.Files {
		report += "read " + output.Sanitize(file) + "\n"
	}
	if len(effective.Files) == 0 {
		report += "no file was read\n"
	}
	return errors.Join(inv.PrintBody([]byte(report)), err)
}

// unitProblems returns a message for each setting that would fail under the agent's user or its
// systemd sandbox.
func unitProblems(inv *invocation, e agent.Effective) []string {
	return unit.Problems(inv, e, inv.locator.Sources().File == locate.DefaultConfigFile)
}

// problemsOfCopy returns those of unitProblems that concern the permissions of configuration files
// outside /etc/peer. Tools such as Ansible validate a private copy, which the agent never reads.
func problemsOfCopy(inv *invocation, e agent.Effective) []string {
	file := inv.locator.Sources().File
	if path, _ := filepath.Abs(file); sandbox.Within(path, filepath.Dir(locate.DefaultConfigFile)) {
		return nil
	}
	e.Files = slices.DeleteFunc(slices.Clone(e.Files), func(read string) bool {
		return read != file && filepath.Dir(read) != filepath.Join(filepath.Dir(file), "conf.d")
	})
	return unitProblems(inv, e)
}

// runConfigShow prints the settings even if some are invalid, which helps to find the errors.
func runConfigShow(inv *invocation) error {
	if err := rejectIneffectiveFlags(inv, "running", clientFlags(), settingFlags()); err != nil {
		return err
	}
	f, err := inv.outputFormat("yaml")
	if err != nil {
		return err
	}
	if inv.Bool("running") {
		return printRunningSettings(inv, f)
	}
	effective, loadErr := inv.locator.LoadSettings()
	if loadErr == nil {
		inv.Warn(effective.Config.Warnings())
	}
	yamlByDefault := !inv.IsSet("output") && !inv.Bool("origin")
	if f.Kind == "yaml" || yamlByDefault {
		b, err := effective.YAML()
		if err == nil {
			err = inv.PrintBody(b)
		}
		return errors.Join(err, loadErr)
	}
	s := api.Settings{Schema: api.SchemaSettings}
	for _, v := range effective.Values {
		s.Settings = append(s.Settings, api.Setting{Path: v.Path, Value: v.Text, From: v.From})
	}
	body, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return errors.Join(printSettings(inv, f, s, append(body, '\n')), loadErr)
}

// printRunningSettings prints the settings of the running agent.
func printRunningSettings(inv *invocation, f output.Format) error {
	if f.Kind == "yaml" {
		c, err := inv.locator.Client()
		if err != nil {
			return err
		}
		body, err := c.Raw(inv, http.MethodGet, "/v1/config", url.Values{"format": {"yaml"}}, nil)
		if err != nil {
			return err
		}
		return inv.PrintBody(body)
	}
	var s api.Settings
	body, err := inv.request(http.MethodGet, "/v1/config", nil, nil, &s)
	if err != nil {
		return err
	}
	return printSettings(inv, f, s, body)
}

func printSettings(inv *invocation, f output.Format, s api.Settings, body []byte) error {
	var names []string
	for _, setting := range s.Settings {
		names = append(names, setting.Path)
	}
	return inv.Print(f, output.Document{Body: body, ItemsKey: "settings", Names: names, FillTable: func(t *output.Table, _ bool) {
		t.SetHeader("SETTING", "VALUE", "FROM")
		for _, setting := range s.Settings {
			t.Add(output.Plain, setting.Path, setting.Value, setting.From)
		}
	}})
}

// rejectIneffectiveFlags returns a usage error for a flag that would have no effect. The flags in
// needSwitch are valid only with the boolean flag switchName, and those in conflictWithSwitch only
// without it. --config is always valid.
func rejectIneffectiveFlags(inv *invocation, switchName string, needSwitch, conflictWithSwitch []cmdline.Flag) error {
	on := inv.Bool(switchName)
	relation := "needs"
	refused := needSwitch
	if on {
		relation = "does not go with"
		refused = conflictWithSwitch
	}
	for _, f := range refused {
		if flag := f.Name; flag != "config" && inv.IsSet(flag) {
			return exit.Usagef("--%s %s --%s", flag, relation, switchName)
		}
	}
	return nil
}
