package locate

import (
	"cmp"
	"errors"
	"io/fs"
	"os"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

// DefaultConfigFile is the configuration file if no other is given. It may be missing.
const DefaultConfigFile = "/etc/peer/peer.yaml"

// LoadSettings returns the settings that `peer agent` would start with. The error lists all invalid settings
// and carries exit code 78. On failure it also prints the warnings, which may explain the error.
func (l *Locator) LoadSettings() (agent.Effective, error) {
	e, err := agent.Load(l.Sources())
	if err != nil {
		l.Out.Warn(e.Config.Warnings())
		return e, exit.WithCode(exit.Config, err)
	}
	return e, nil
}

// LockSettings returns the agent's settings for commands that need only the Redis settings and the name.
// Errors in other settings are ignored, so that they do not stop work. The default file is skipped
// if the user may not read it.
func (l *Locator) LockSettings() (agent.Config, error) {
	src := l.Sources()
	cfg, err := agent.ReadConfigFor(src, "redis", "name")
	if l.ConfigFile == "" && errors.Is(err, fs.ErrPermission) {
		src.File = ""
		cfg, err = agent.ReadConfigFor(src, "redis", "name")
	}
	if err != nil {
		return cfg, exit.WithCode(exit.Config, err)
	}
	return cfg, nil
}

// configPath returns the path of the configuration file, and whether the file may be missing. The
// path is "" if the user has disabled the file by giving /dev/null.
func (l *Locator) configPath() (path string, optional bool) {
	switch path := cmp.Or(expandStdin(l.ConfigFile), l.Environ.Get("PEER_CONFIG")); path {
	case "":
		return DefaultConfigFile, true // callers handle a permission error
	case os.DevNull:
		return "", false
	default:
		return path, false
	}
}

// expandStdin converts the path "-" to /dev/stdin.
func expandStdin(path string) string {
	if path == "-" {
		return "/dev/stdin"
	}
	return path
}

// Sources returns the sources of the settings: file, environment and flags.
func (l *Locator) Sources() agent.Sources {
	src := agent.Sources{Environ: l.Environ, Flags: l.Flags}
	src.File, src.Optional = l.configPath()
	return src
}
