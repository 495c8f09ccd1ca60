package main

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strconv"

	"github.com/peerhq/peer/agent"
	"github.com/urfave/cli/v2"
)

// defaultConfig is the configuration file if no other is given. It may be missing.
const defaultConfig = "/etc/peer/peer.yaml"

// flagsOf returns the flags for the settings at these paths, or for all settings, and
// --config.
func flagsOf(paths ...string) []cli.Flag {
	var out []cli.Flag
	for _, s := range agent.Settings() {
		if s.Flag == "" || len(paths) > 0 && !slices.Contains(paths, s.Path) {
			continue
		}
		usage := s.Usage + " [$" + s.Variable + "]"
		switch {
		case s.List:
			out = append(out, &cli.StringSliceFlag{Name: s.Flag, Usage: usage})
		case s.Switch:
			out = append(out, &cli.BoolFlag{Name: s.Flag, Usage: usage})
		default:
			out = append(out, &cli.StringFlag{Name: s.Flag, Usage: usage})
		}
	}
	return append(out, &cli.StringFlag{Name: "config", Usage: "read the settings in `FILE`, and in conf.d beside it (default: " + defaultConfig + " if it is there) [$PEER_CONFIG]"})
}

// sources returns the sources of the settings: file, environment and flags.
func (inv *invocation) sources() agent.Sources {
	src := agent.Sources{Environ: inv.environ, Flags: map[string][]string{}}
	src.File, src.Optional = inv.configPath(inv.flag("config"))
	for _, s := range agent.Settings() {
		switch {
		case s.Flag == "" || !inv.has(s.Flag):
		case s.List:
			src.Flags[s.Flag] = inv.flags(s.Flag)
		case s.Switch:
			src.Flags[s.Flag] = []string{strconv.FormatBool(inv.cli.Bool(s.Flag))}
		default:
			src.Flags[s.Flag] = []string{inv.flag(s.Flag)}
		}
	}
	return src
}

// load returns the settings that `peer agent` would start with. The error has all
// mistakes and exit code 78. Warnings are printed only with an error, which they may explain.
func (inv *invocation) load() (agent.Effective, error) {
	e, err := agent.Load(inv.sources())
	if err != nil {
		inv.warnOf(e.Config.Warnings())
		return e, withCode(exitConfig, err)
	}
	return e, nil
}

// warnOf prints warnings about the settings.
func (inv *invocation) warnOf(warnings []string) {
	for _, w := range warnings {
		inv.note("warning: %s", w)
	}
}

// settings returns the agent's settings for verbs that need only a few of them. If the
// user may not read the default file, it leaves the file out.
func (inv *invocation) settings() (agent.Config, error) {
	src := inv.sources()
	cfg, err := agent.ReadConfig(src)
	if inv.flag("config") == "" && errors.Is(err, fs.ErrPermission) {
		src.File = ""
		cfg, err = agent.ReadConfig(src)
	}
	if err != nil {
		return cfg, withCode(exitConfig, err)
	}
	return cfg, nil
}

// configPath returns the path of the configuration file, or "" if there is none, as with
// /dev/null. flag is the value of --config.
func (p *program) configPath(flag string) (path string, optional bool) {
	switch path := cmp.Or(readFrom(flag), p.env("PEER_CONFIG")); path {
	case "":
		return defaultConfig, true // even if this user may not see it
	case os.DevNull:
		return "", false
	default:
		return path, false
	}
}

// readFrom converts the path "-" to that of standard input.
func readFrom(path string) string {
	if path == "-" {
		return "/dev/stdin"
	}
	return path
}
