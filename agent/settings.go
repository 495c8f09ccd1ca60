package agent

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/goccy/go-yaml"

	"github.com/peerhq/peer/agent/internal/config"
	"github.com/peerhq/peer/agent/internal/doctor"
	"github.com/peerhq/peer/cluster"
)

// Sources are where the settings of an agent come from. Later ones take precedence.
type Sources struct {
	// File is the path of peer.yaml; conf.d beside it is read too. Empty: no file.
	File string
	// Optional says that File may be missing. conf.d is read even then.
	Optional bool
	// Environ has the environment variables as KEY=VALUE. An empty value counts as unset.
	Environ []string
	// Flags has the values given on the command line, by the name of the flag.
	Flags map[string][]string
}

// Setting describes one setting, for programs with a command line.
type Setting struct {
	Path     string // the key in peer.yaml, such as http.addr
	Variable string // the environment variable, such as PEER_HTTP_ADDR
	Flag     string // the flag's name, such as http; empty if there is none
	Usage    string // one line; the word in backquotes stands for the value
	Switch   bool   // the setting is a boolean, so its flag takes no value
	List     bool   // it may be given more than once
	Live     bool   // a reload applies a change; if false, a change needs a restart
}

// Settings returns all settings of an agent.
func Settings() []Setting { return slices.Clone(settings()) }

// settings is cached because most commands call it at every start, to define their flags.
var settings = sync.OnceValue(func() []Setting {
	var out []Setting
	kinds := config.Kinds(Config{})
	for _, s := range config.Settings {
		kind := kinds[s.Path]
		out = append(out, Setting{
			Path: s.Path, Variable: s.Variable(), Flag: s.Flag, Usage: s.Usage(),
			Switch: kind == config.Bool, List: kind == config.List, Live: s.Reloadable,
		})
	}
	return out
})

// StrayVariables returns a warning for every environment variable in environ that looks like a
// misspelt setting. Config.Warnings includes them, except that Load fails for one that is meant for Redis.
func StrayVariables(environ []string) []string {
	return config.FormatWarnings(config.CheckUnknownVariables(environ))
}

// Warnings returns a line for each value that Load or ReadConfig found valid but
// probably unintended, such as quotes that are part of a value, with its location and
// fix. With paths, such as redis or http.addr, it returns only the warnings about these
// settings. An agent logs them when it starts and reloads.
func (c Config) Warnings(paths ...string) []string {
	return config.FormatWarnings(c.warnings, paths...)
}

// SampleConfig returns a peer.yaml that has every setting in a comment.
func SampleConfig() string { return config.Sample() }

// Effective contains the settings that an agent would start with.
type Effective struct {
	Config Config // defaults included
	Values []Value
	Files  []string // the configuration files in the order read, then the key, token and other files they refer to
}

// Value is the value of one setting.
type Value struct {
	Path string
	Text string // without passwords
	From string // a flag, a variable, FILE:LINE:COLUMN or default
}

// Load reads and validates the settings of src. Flags take precedence over variables,
// variables over files, and files over defaults. The error lists all invalid settings, each
// with its location and fix; the other settings are returned even then.
func Load(src Sources) (Effective, error) {
	var e Effective
	from, err := config.Load(config.Sources(src), &e.Config)
	e.Config = e.Config.withDefaults()
	e.Config.HTTP.Socket = cmp.Or(e.Config.HTTP.Socket, SocketAuto) // not in withDefaults: an embedded agent has no socket by default
	if err == nil {
		_, err = e.Config.resolve()
	} else { // skip the checks that involve several settings: some could not be read
		_, found := e.Config.each() // validates each setting by itself
		err = errors.Join(err, config.Join(found))
	}
	err = from.Origins().Locate(err)
	if e.Config.Bind == "" {
		e.Config.Bind = cluster.DefaultBind(e.Config.EncryptFile != "")
	}
	// Remember whether src.File has ever existed or had content, so that a reload can
	// reject a file that was deleted or truncated.
	var existed, hadContent atomic.Bool
	recordStat := func(fi os.FileInfo, err error) (os.FileInfo, error) {
		if err == nil {
			existed.Store(true)
			hadContent.CompareAndSwap(false, fi.Size() > 0)
		}
		return fi, err
	}
	_, _ = recordStat(os.Stat(src.File))
	e.Config.Reload = func() (Config, error) {
		switch fi, err := recordStat(os.Stat(src.File)); {
		case err != nil: // Load reports a missing file, if one is required
		case !fi.Mode().IsRegular():
			return Config{}, fmt.Errorf("the settings came from %s, %w: restart the agent, or use a regular file", src.File, doctor.ErrReadOnce)
		case fi.Size() == 0 && hadContent.Load():
			return Config{},
				fmt.Errorf("%s is empty now, possibly because the disk was full: restore the file, or add a comment to it if it is meant to be empty", src.File)
		}
		src := src
		src.Optional = src.Optional && !existed.Load() // a deleted file is an error
		again, err := Load(src)
		if err == nil {
			again.Config.keepDefaultName(e.Config)
		}
		return again.Config, err
	}
	from.WarnPasswordSpaces()
	e.Config.origins = from.Origins()
	e.Config.warnings = from.Warnings
	e.Files = append(from.Files, config.NamedFiles(e.Config)...)
	for _, v := range config.Values(e.Config, e.Config.origins) {
		e.Values = append(e.Values, Value(v))
	}
	return e, err
}

// YAML returns the settings as a peer.yaml, without passwords and the values of headers.
func (e Effective) YAML() ([]byte, error) { return e.Config.yaml() }

func (c Config) yaml() ([]byte, error) {
	config.Fill(&c) // write the defaults out, because Load warns of an explicit 0
	config.Redact(&c)
	c.Services = redactChecks(c.Services)
	return yaml.Marshal(c)
}

// ReadConfig reads the settings of src without defaults and without validating them. It
// is for programs that use a few of an agent's settings and may not read its files.
func ReadConfig(src Sources) (Config, error) { return ReadConfigFor(src) }

// ReadConfigFor is like ReadConfig, for a program that uses only the settings or groups
// at paths, such as redis or http.addr. It ignores errors that cannot affect these, so
// other settings may be incomplete. Without paths it ignores no error.
func ReadConfigFor(src Sources, paths ...string) (Config, error) {
	var c Config
	from, err := config.Load(config.Sources(src), &c, paths...)
	c.warnings = from.Warnings
	return c, err
}

// keepDefaultName gives c the name of the running agent if both have theirs from the hostname. A new hostname is not an
// edit of the settings, so it must not fail a reload.
func (c *Config) keepDefaultName(running Config) {
	_, isNamed := c.origins["name"]
	_, wasNamed := running.origins["name"]
	if isNamed || wasNamed || c.Name == running.Name {
		return
	}
	note := fmt.Errorf("the hostname is now %s, but the agent keeps the name %s until it restarts; set name to keep it for good", c.Name, running.Name)
	c.warnings = append(c.warnings, &config.Warning{Path: "name", Err: note})
	c.Name = running.Name
}
