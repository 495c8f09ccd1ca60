package cli

import (
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locate"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

// clientFlags returns the given flags, followed by the flags of every command that sends requests
// to an agent.
func clientFlags(more ...cmdline.Flag) []cmdline.Flag {
	return append(more,
		cmdline.Flag{
			Name:   "addr",
			Usage:  "connect to the agent at `ADDR`: HOST:PORT, http(s)://HOST:PORT or unix:///PATH (default: the local agent's unix socket or 127.0.0.1:7980)",
			EnvVar: "PEER_HTTP_ADDR", NotEmpty: true,
		},
		cmdline.Flag{Name: "token-file", Kind: cmdline.Path, Usage: "authenticate with the token in `FILE`", EnvVar: api.EnvTokenFile},
		cmdline.Flag{Name: "ca-file", Kind: cmdline.Path, Usage: "verify the agent's certificate with the CA in `FILE`", EnvVar: api.EnvCAFile},
		cmdline.Flag{Name: "cert-file", Kind: cmdline.Path, Usage: "use the client certificate in `FILE`", EnvVar: api.EnvCertFile},
		cmdline.Flag{Name: "key-file", Kind: cmdline.Path, Usage: "read the client certificate's key from `FILE`", EnvVar: api.EnvKeyFile},
	)
}

// settingFlags returns the flags for the agent's settings with the given paths (such as
// "redis.url"), or for all settings if no path is given. It always adds --config.
func settingFlags(paths ...string) []cmdline.Flag {
	var out []cmdline.Flag
	for _, s := range agent.Settings() {
		selected := len(paths) == 0 || slices.Contains(paths, s.Path)
		if s.Flag == "" || !selected {
			continue
		}
		f := settingFlagExtras[s.Path]
		f.Name = s.Flag
		f.Usage = s.Usage
		if s.Path == "redis.url" && len(paths) > 0 {
			f.Usage = clientRedisUsage
		}
		f.EnvVar = s.Variable
		switch {
		case s.List:
			f.Kind = cmdline.List
		case s.Switch:
			f.Kind = cmdline.Switch
		}
		out = append(out, f)
	}
	return append(out, configFlag())
}

func configFlag() cmdline.Flag {
	return cmdline.Flag{
		Name: "config", Kind: cmdline.Path,
		Usage:  "read settings from `FILE` and the conf.d next to it (default: " + locate.DefaultConfigFile + " if it exists)",
		EnvVar: "PEER_CONFIG", NotEmpty: true,
	}
}

// clientRedisUsage describes --redis for the commands that can also use Redis through the agent.
const clientRedisUsage = "connect to Redis at `URL`; use PEER_REDIS_URL if it contains a password (default: use redis.url from the settings, or go through the agent)"

// settingFlagExtras holds the flag properties that agent.Settings lacks, keyed by setting path.
var settingFlagExtras = map[string]cmdline.Flag{
	"tags":         {Keyed: true},
	"encrypt_file": {Kind: cmdline.Path},
	"data_dir":     {Kind: cmdline.Path},
	"http.socket":  {Kind: cmdline.Path},
	"log.level":    {Complete: completeLogLevels},
	"log.format":   {Complete: cmdline.FixedCompleter("text", "json")},
}

// newLocator builds a Locator from the flags that clientFlags and settingFlags declare.
func newLocator(c *cmdline.Call) *locate.Locator {
	l := &locate.Locator{
		Addr: c.Flag("addr"), ConfigFile: c.Flag("config"), Flags: map[string][]string{}, Environ: c.Environ, Out: c.Printer,
		Credentials: api.Credentials{TokenFile: c.Flag("token-file"), CAFile: c.Flag("ca-file"), CertFile: c.Flag("cert-file"), KeyFile: c.Flag("key-file")},
	}
	for _, s := range agent.Settings() {
		switch {
		case s.Flag == "" || !c.IsSet(s.Flag):
		case s.Flag == "tag" && c.IsSet("port"): // with --port, --tag is for a service, not the member
		case s.List:
			l.Flags[s.Flag] = c.List(s.Flag)
		case s.Switch:
			l.Flags[s.Flag] = []string{strconv.FormatBool(c.Bool(s.Flag))}
		default:
			l.Flags[s.Flag] = []string{c.Flag(s.Flag)}
		}
	}
	return l
}

// outputFlag returns the flag -o of a command that prints data. extra lists the formats that the
// command supports in addition to output.Formats.
func outputFlag(extra ...string) cmdline.Flag {
	var shown []string
	for _, name := range extra {
		shown = append(shown, name+map[string]string{"addr": " (HOST:PORT)"}[name])
	}
	usage := "print as `FORMAT`: " + strings.Join(append(shown, output.Formats...), ", ") + " or template=TEXT (a Go template over the JSON)"
	return cmdline.Flag{
		Name: "output", Alias: "o", Usage: usage, Complete: cmdline.FixedCompleter(slices.Concat(output.Formats, []string{"template="}, extra)...),
	}
}

// outputFormat parses the flag -o. extra lists the command's additional formats, as for outputFlag.
func (inv *invocation) outputFormat(extra ...string) (output.Format, error) {
	return output.ParseFormat(inv.Flag("output"), extra...)
}

// tagFlags parses --tag K=V.
func (inv *invocation) tagFlags() (map[string]string, error) {
	var out map[string]string
	for _, kv := range inv.List("tag") {
		k, v, ok := strings.Cut(kv, "=")
		if !ok || k == "" {
			return nil, exit.Usagef("tag %q: want KEY=VALUE", kv)
		}
		if out == nil {
			out = make(map[string]string)
		}
		if old, ok := out[k]; ok && old != v {
			return nil, exit.Usagef("tag %q is given twice: a member has one value for it, and must match all tags", k)
		}
		out[k] = v
	}
	return out, nil
}

// splitCommas splits the values of a repeatable flag at commas.
func splitCommas(in []string) []string {
	var out []string
	for _, s := range in {
		for part := range strings.SplitSeq(s, ",") {
			part = strings.TrimSpace(part)
			if part != "" {
				out = append(out, part)
			}
		}
	}
	return out
}
