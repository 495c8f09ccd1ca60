package unit

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/base/sandbox"
)

// systemctlTimeout bounds the call of `systemctl show`.
const systemctlTimeout = 3 * time.Second

// Problems returns one line, with its fix, for each path or port in settings that the agent could
// not use. usesServiceConfig means that the settings come from the configuration file of
// peer.service; only then is that unit's sandbox checked.
func Problems(ctx context.Context, settings agent.Effective, usesServiceConfig bool) []string {
	var p properties
	if usesServiceConfig {
		p = loadProperties(ctx)
	}
	if p == nil {
		return ownerOf(settings.Config.DataDir).unreadableFiles(settings.Files)
	}
	agentUser := lookupAccount(p["User"], strings.Fields(p["Group"]+" "+p["SupplementaryGroups"]))
	problems := append(p.pathProblems(settings), p.portProblems(settings.Config, firstUnprivilegedPort())...)
	return append(problems, agentUser.unreadableFiles(settings.Files)...)
}

// properties maps the property names of a unit, including its drop-ins, to their values.
type properties map[string]string

// loadProperties returns the properties of peer.service, or nil unless the unit is enabled or has
// been started.
func loadProperties(ctx context.Context) properties {
	p := parseProperties(show(ctx, "peer.service"))
	unused := p["UnitFileState"] != "enabled" && p["ActiveState"] == "inactive"
	if p["LoadState"] != "loaded" || unused {
		return nil
	}
	return p
}

// show returns the output of `systemctl show`, or "" if that fails or systemd is not running.
func show(ctx context.Context, args ...string) string {
	if _, err := os.Stat("/run/systemd/system"); err != nil { // the test of sd_booted(3)
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, systemctlTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "systemctl", append([]string{"show"}, args...)...).Output()
	if err != nil {
		return ""
	}
	return string(out)
}

func parseProperties(text string) properties {
	p := properties{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		p[name] = value
	}
	return p
}

// pathProblems returns a message for each file that the sandbox hides from the agent, and for each
// directory that it hides or makes read-only.
func (p properties) pathProblems(settings agent.Effective) (problems []string) {
	if p["BindPaths"]+p["BindReadOnlyPaths"] != "" { // bind mounts can make any path accessible again
		return nil
	}
	for _, file := range settings.Files {
		if why := p.hiddenReason(file); why != "" {
			problems = append(problems, why)
		}
	}
	for _, dir := range []string{settings.Config.DataDir, filepath.Dir(settings.Config.HTTP.Socket)} {
		switch why := p.hiddenReason(dir); {
		case !filepath.IsAbs(dir):
		case why != "":
			problems = append(problems, why)
		case p["ProtectSystem"] == "strict" && !sandbox.Within(resolveSymlinks(dir), p.writableDirs()...):
			problems = append(problems, sandbox.ProtectSystemHint(dir))
		}
	}
	return problems
}

// hiddenReason returns a message if the sandbox hides path from the agent, or else "".
func (p properties) hiddenReason(path string) string {
	path = resolveSymlinks(path)
	homeHidden := p["ProtectHome"] == "yes" || p["ProtectHome"] == "tmpfs"
	ownTmp := p["PrivateTmp"] != "" && p["PrivateTmp"] != "no"
	switch {
	case homeHidden && sandbox.InHome(path):
		return sandbox.ProtectHomeHint(path)
	case ownTmp && sandbox.Within(path, "/tmp", "/var/tmp"):
		return sandbox.PrivateTmpHint(path)
	}
	return ""
}

// writableDirs returns the directories that ProtectSystem=strict leaves writable.
func (p properties) writableDirs() []string {
	dirs := []string{"/dev"}
	for name, parent := range map[string]string{
		"ReadWritePaths": "/", "StateDirectory": "/var/lib", "RuntimeDirectory": "/run",
		"CacheDirectory": "/var/cache", "LogsDirectory": "/var/log", "ConfigurationDirectory": "/etc",
	} {
		for dir := range strings.FieldsSeq(p[name]) {
			dirs = append(dirs, resolveSymlinks(filepath.Join(parent, strings.TrimLeft(dir, "-+"))))
		}
	}
	return dirs
}

// resolveSymlinks resolves the symbolic links, such as /var/run, in the part of path that exists.
func resolveSymlinks(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolveSymlinks(parent), filepath.Base(path))
	}
	return path
}

// portProblems returns a message for each listen address with a privileged port that the unit lacks
// the capability to bind.
func (p properties) portProblems(c agent.Config, firstUnprivileged int) (problems []string) {
	const capability = "cap_net_bind_service"
	root := p["User"] == "" || p["User"] == "root"
	granted := root || strings.Contains(p["AmbientCapabilities"], capability)
	if granted && strings.Contains(p["CapabilityBoundingSet"], capability) {
		return nil
	}
	for _, addr := range []string{c.Bind, c.HTTP.Addr, c.DNS.Addr, c.Consul.Addr, c.Metrics.Addr} {
		_, text, _ := net.SplitHostPort(addr)
		if port, _ := strconv.Atoi(text); port > 0 && port < firstUnprivileged {
			problems = append(problems, "the unit may not listen on "+addr+": "+sandbox.LowPortHint)
		}
	}
	return problems
}

// firstUnprivilegedPort returns the lowest port that needs no capability.
func firstUnprivilegedPort() int {
	text, _ := os.ReadFile("/proc/sys/net/ipv4/ip_unprivileged_port_start")
	if port, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
		return port
	}
	return 1024
}
