package config

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/peerhq/peer/internal/secret"
	"github.com/peerhq/peer/internal/spell"
)

// This file warns about values that are valid but probably unintended. Values are never
// corrected: a host that interpreted the same text differently would join another cluster or
// use other locks. No warning repeats a value, because it may be secret.

// Warning describes a value that is used as written, but is probably unintended.
type Warning = Mistake

func (e *Effective) warn(at Origin, path, format string, a ...any) {
	e.Warnings = append(e.Warnings, &Warning{Path: path, At: at, Err: fmt.Errorf(format, a...)})
}

// A rule is a pattern for a suspicious value, with the text of its warning.
type rule struct {
	applies func(path string, at Origin) bool // nil: everywhere
	pattern *regexp.Regexp
	text    string
}

// rules are tried in order; the first that matches counts.
var rules = sync.OnceValue(func() []rule {
	re := regexp.MustCompile
	outsideFiles := func(_ string, at Origin) bool { return at.Line == 0 }
	noTemplates := func(path string, _ Origin) bool { return path != "advertise" && path != "bind" }
	noFreeText := func(path string, _ Origin) bool { return find(path) != nil || strings.HasPrefix(path, "join[") }
	only := func(setting string) func(string, Origin) bool {
		return func(path string, _ Origin) bool { return within(path, setting) }
	}
	const expand = ", which peer does not expand: write the value itself"
	return []rule{
		{nil, re(`^[\s\pZ]|[\s\pZ]$|[\x{200b}\x{2060}\x{feff}]`), "it has white space or a line end around it, or an invisible character, which is part of the value: remove it"},
		{outsideFiles, re(`^# |\s#`), "what looks like a comment is part of the value: put comments on lines of their own"},
		{nil, re(`^\\?["'“”„‘’]`), "the quotes are part of the value: remove them"},
		{nil, re("\\$\\{[A-Za-z_]|\\$\\([A-Za-z_]|\\$[A-Z_][A-Z0-9_]+\\b|^\\$[a-z]|%[A-Z_]{3,}%|^`.+`$"), "it has a variable or a command" + expand},
		{noTemplates, re(`\{\{.*\}\}|<%.*%>|^<[\w -]+>$`), "it has a placeholder of a template" + expand},
		{nil, re(`^~[\w.-]*/|^~$`), "it begins with ~, which peer does not expand: write the whole path"},
		{outsideFiles, re(`^--[a-z]`), "its value looks like a flag: give the value that is missing before it"},
		{noFreeText, re(`^(?i:none|null|nil|undefined|off|false|disabled)$`), "this word does not turn the setting off: leave the setting out"},
		{nil, re("^" + regexp.QuoteMeta(Hidden) + "$"), "`peer config show` has left the value out: write it"},
		{only("tags"), re(`[,;\s][\w.-]+=`), "what looks like several tags is the value of one: repeat --tag for each, and separate them by commas in PEER_TAGS"},
		{only("redis.url"), re(`^rediss?://([^/]*@)?(:\d+)?(/|$)`), "it names no host, so localhost is used: write the host"},
		{only("redis.url"), re(`#`), "what follows # is ignored: remove it"},
		{only("redis.url"), re(`[?&]sentinel_password=[^&]*\+`), "a + in sentinel_password stands for a space: write + as %2B, and a space as %20"},
	}
})

// inspect warns if text, the input for the setting v at path, matches a rule. It reports
// whether it warned.
func (l *loader) inspect(at Origin, path, text string, v reflect.Value) bool {
	isSwitch := v.Kind() == reflect.Bool || path == "redis.history"
	disablesListener := text == "none" && (path == "http.addr" || path == "http.socket")
	if isSwitch || disablesListener {
		return false
	}
	for _, r := range rules() {
		if (r.applies == nil || r.applies(path, at)) && r.pattern.MatchString(text) {
			if at.Line > 0 {
				r.text += " (if it is meant so, write !!str before it)"
			}
			l.warn(at, path, "%s", r.text)
			return true
		}
	}
	return false
}

// inspectAll inspects the values of a flag or a variable, up to the first that is suspicious.
func (l *loader) inspectAll(at Origin, path string, values []string, v reflect.Value) {
	for _, text := range values {
		path := path
		if key, value, ok := strings.Cut(text, "="); ok && v.Kind() == reflect.Map {
			path = join(path, key)
			text = value
		}
		if l.inspect(at, path, text, v) {
			return
		}
	}
}

// isPath reports whether text, as the value of the setting at path, is a file system path.
func isPath(path, text string) bool {
	if text == "" || find(path) == nil {
		return false
	}
	isSocketPath := path == "http.socket" && text != "auto" && text != "none"
	return strings.HasSuffix(path, "_file") || strings.HasSuffix(path, "_dir") || isSocketPath
}

// inspectRelative warns of a relative path in a file, unless it leads to the same place from
// peer.yaml as from the working directory.
func (l *loader) inspectRelative(at Origin, path, text string) {
	if !isPath(path, text) || filepath.IsAbs(text) {
		return
	}
	here, _ := os.Stat(".")
	if there, _ := os.Stat(l.dir); !os.SameFile(here, there) {
		l.warn(at, path, "a relative path begins at the working directory, not at this file: write the whole path")
	}
}

// inspectZero warns about an explicit 0 or empty string, which Fill will replace with the
// default.
func (l *loader) inspectZero(s *Setting, v reflect.Value) {
	at, set := l.origins[s.Path]
	if !set || !v.IsZero() || s.Default == "" || s.Default == text(v) || l.hasError(s.Path) {
		return
	}
	l.warn(at, s.Path, "%q stands for the default, %q: leave the setting out, or give another value", text(v), s.Default)
}

// inspectLogin warns of a URL with a user and no password, as in redis://PASSWORD@host.
func (l *loader) inspectLogin() {
	url := l.value("redis.url").String()
	_, rest, _ := strings.Cut(url, "://")
	user, _, found := strings.Cut(rest, "@")
	if found && user != "" && !strings.ContainsAny(user, ":/") && l.value("redis.password_file").IsZero() {
		l.warn(l.origins["redis.url"], "redis.url", "it has a user but no password, so peer does not log in: write redis://:PASSWORD@HOST, or set redis.password_file")
	}
}

// InspectPassword warns of spaces around the passwords in the files for Redis. Load does not, because
// most of its callers have no need to read secrets.
func (e *Effective) InspectPassword() {
	for _, path := range []string{"redis.password_file", "redis.sentinel_password_file"} {
		file := e.value(path).String()
		if readable(file) != nil {
			continue
		}
		if password, _ := secret.Password(file); password != strings.Trim(password, " \t") {
			e.warn(e.origins[path], path, "the spaces around the password in this file are part of it: remove them, unless they belong to it")
		}
	}
}

const variablePrefix = "PEER_"

// otherVariables matches the PEER_ variables that are not agent settings. They are read by
// clients, set by peer for a COMMAND, or set by Kubernetes for a Service called peer or
// peer-NAME.
var otherVariables = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^PEER_((CONFIG|HTTP_(CA|CERT|KEY)_FILE|HTTP_AGENT_USER|REDIS_URL_CUT)=|(LOCK|EVENT|WATCH|TEST)_|\w*(SERVICE_(HOST|PORT)|PORT_\d+_(TCP|UDP)|PORT=(tcp|udp)://))`)
})

// Stray returns a warning for every environment variable that looks like a setting but is not
// one: it is spelled like one, or contains a flag's name or the first word of a setting's name.
func Stray(environ []string) []*Warning {
	known := []string{"CONFIG", "HTTP_CA_FILE", "HTTP_CERT_FILE", "HTTP_KEY_FILE", "HTTP_AGENT_USER"}
	paths := map[string]string{} // maps the name of a variable or flag to its setting
	words := map[string]bool{"SEED": true, "SEEDS": true}
	for _, s := range Settings {
		name := strings.TrimPrefix(s.Variable(), variablePrefix)
		flag := strings.ToUpper(strings.ReplaceAll(s.Flag, "-", "_"))
		known = append(known, name)
		paths[name] = s.Path
		paths[flag] = s.Path
		first, _, _ := strings.Cut(name, "_")
		words[first] = true
		words[flag] = flag != ""
	}
	var out []*Warning
	for _, kv := range environ {
		k, v, _ := strings.Cut(kv, "=")
		name, hasPrefix := strings.CutPrefix(strings.ToUpper(strings.TrimSpace(k)), variablePrefix)
		if !hasPrefix || name == "" || v == "" {
			continue
		}
		isSetting := k == variablePrefix+name && slices.Contains(known, name)
		if isSetting || otherVariables().MatchString(kv) {
			continue
		}
		meant := paths[name]
		fix := "`peer help configuration` lists the settings"
		if near := spell.Nearest(name, known); meant == "" && near != "" {
			meant = paths[near]
			fix = "did you mean " + variablePrefix + near + "?"
		} else if meant != "" {
			fix = "did you mean " + find(meant).Variable() + "?"
		} else if !words[name] && !slices.ContainsFunc(strings.Split(name, "_"), func(w string) bool { return words[w] }) {
			continue
		}
		if meant == "" {
			meant = strings.ToLower(strings.ReplaceAll(name, "_", "."))
		}
		out = append(out, &Warning{Meant: meant, Err: fmt.Errorf("the variable %s sets nothing; %s", k, fix)})
	}
	return out
}

// Describe returns one line for each warning about the settings or groups at paths, or for all
// warnings if there are no paths.
func Describe(warnings []*Warning, paths ...string) []string {
	var out []string
	for _, w := range warnings {
		if len(paths) == 0 || slices.ContainsFunc(paths, func(p string) bool { return within(w.Path, p) || within(w.Meant, p) }) {
			out = append(out, w.Error())
		}
	}
	return out
}
