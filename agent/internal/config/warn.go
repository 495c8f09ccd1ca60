package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/peerhq/peer/internal/base/secret"
	"github.com/peerhq/peer/internal/base/spell"
)

// This file warns about values that are valid but probably unintended. Values are never
// corrected, because hosts with another release could read the same text uncorrected. The hosts
// would then disagree on the cluster's label or the keys of locks. No warning repeats a value,
// because it may be secret.
//
// In a setting of Redis, such a value is an error: the host would take its locks where no other host looks.

// Warning describes a value that is used as written, but is probably unintended. It has
// the same fields as an error about a setting.
type Warning = Mistake

func (e *Effective) warn(at Origin, path, format string, a ...any) {
	e.Warnings = append(e.Warnings, &Warning{Path: path, At: at, Err: fmt.Errorf(format, a...)})
}

// A rule is a pattern for a suspicious value, with the text of its warning.
type rule struct {
	applies func(path string, at Origin) bool // nil means all settings and origins
	pattern *regexp.Regexp
	text    string
}

// rules are tried in order; only the first match produces a warning.
var rules = sync.OnceValue(func() []rule {
	re := regexp.MustCompile
	isFlagOrVariable := func(_ string, at Origin) bool { return at.Line == 0 }
	rejectsTemplates := func(path string, _ Origin) bool { return path != "advertise" && path != "bind" }
	isNotFreeText := func(path string, _ Origin) bool { return findSetting(path) != nil || strings.HasPrefix(path, "join[") }
	only := func(setting string) func(string, Origin) bool {
		return func(path string, _ Origin) bool { return within(path, setting) }
	}
	const expand = ", which peer does not expand: write the value itself"
	return []rule{
		{
			nil, re(`^[\s\pZ]|[\s\pZ]$|[\x{200b}\x{2060}\x{feff}]`),
			"the value includes an invisible character, or has white space or a line ending around it: remove that character",
		},
		{isFlagOrVariable, re(`^# |\s#`), "what looks like a comment is part of the value: put comments on lines of their own"},
		{nil, re(`^\\?["'“”„‘’]`), "the quotes are part of the value: remove them"},
		{
			nil, re("\\$\\{[A-Za-z_]|\\$\\([A-Za-z_]|\\$[A-Z_][A-Z0-9_]+\\b|^\\$[a-z]|%[A-Z_]{3,}%|^`.+`$"),
			"it has a variable or a command substitution" + expand,
		},
		{rejectsTemplates, re(`\{\{.*\}\}|<%.*%>|^<[\w -]+>$`), "it has a template placeholder" + expand},
		{nil, re(`^~[\w.-]*/|^~$`), "it begins with ~, which peer does not expand: use an absolute path"},
		{isFlagOrVariable, re(`^--[a-z]`), "its value looks like a flag, so the real value is probably missing: add it"},
		{isNotFreeText, re(`^(?i:none|null|nil|undefined|off|false|disabled)$`), "this word does not turn the setting off: leave the setting out"},
		{nil, re("^" + regexp.QuoteMeta(RedactedText) + "$"), "this is what `peer config show` prints in place of a secret: write the real value"},
		{nil, re("=" + regexp.QuoteMeta(secret.Mask)), "`peer config show` prints " + secret.Mask + " in place of a secret: write the real value"},
		{
			only("tags"), re(`[,;\s][\w.-]+=`),
			"this looks like several tags, but is read as one: repeat --tag for each, or separate them with commas in PEER_TAGS",
		},
		{only("redis.url"), re(`^rediss?://([^/]*@)?(:\d+)?(/|$)`), "it names no host, so localhost is used: write the host"},
		{only("redis.url"), re(`#`), "what follows # is ignored: remove it"},
		{only("redis.url"), re(`[?&]sentinel_password=[^&]*\+`), "a + in sentinel_password stands for a space: write + as %2B, and a space as %20"},
	}
})

// warnSuspicious warns if text, the input for the setting v at path, matches a rule. It reports
// whether it warned.
func (l *loader) warnSuspicious(at Origin, path, text string, v reflect.Value) bool {
	isSwitch := v.Kind() == reflect.Bool || path == "redis.history"
	if isSwitch || turnsOff(path, text) {
		return false
	}
	for _, r := range rules() {
		if (r.applies == nil || r.applies(path, at)) && r.pattern.MatchString(text) {
			l.reportSuspicious(at, path, r.text)
			return true
		}
	}
	return false
}

// turnsOff reports whether text is the word that turns off the setting at path.
func turnsOff(path, text string) bool {
	return text == "none" && slices.Contains([]string{"http.addr", "http.socket", "data_dir"}, path)
}

// reportSuspicious records text as a warning about the setting at path, or as an error if it is one of Redis.
func (l *loader) reportSuspicious(at Origin, path, text string) {
	isRedis := within(path, "redis")
	if at.Line > 0 {
		text += " (if this is intended, write !!str before the value)"
	} else if isRedis {
		text += " (if this is intended, set it in peer.yaml, with !!str before the value)"
	}
	if isRedis {
		l.addError(&Mistake{Path: path, At: at, Err: errors.New(text)})
	} else {
		l.warn(at, path, "%s", text)
	}
}

// reportUnknownVariables records the result of CheckUnknownVariables. An unknown PEER_REDIS_ variable is an error.
func (l *loader) reportUnknownVariables(environ []string) {
	var forRedis, others []string
	for _, kv := range environ {
		if strings.HasPrefix(kv, variablePrefix+"REDIS_") {
			forRedis = append(forRedis, kv)
		} else {
			others = append(others, kv)
		}
	}
	for _, w := range CheckUnknownVariables(forRedis) {
		l.addError(w)
	}
	l.Warnings = append(l.Warnings, CheckUnknownVariables(others)...)
}

// warnFirstSuspicious applies the rules to the values of a flag or a variable, and stops at the
// first warning.
func (l *loader) warnFirstSuspicious(at Origin, path string, values []string, v reflect.Value) {
	for _, text := range values {
		path := path
		if key, value, ok := strings.Cut(text, "="); ok && v.Kind() == reflect.Map {
			path = joinPath(path, key)
			text = value
		}
		if l.warnSuspicious(at, path, text, v) {
			return
		}
	}
}

// isPath reports whether text, as the value of the setting at path, is a file system path.
func isPath(path, text string) bool {
	if text == "" || findSetting(path) == nil || turnsOff(path, text) {
		return false
	}
	isSocketPath := path == "http.socket" && text != "auto"
	return strings.HasSuffix(path, "_file") || strings.HasSuffix(path, "_dir") || isSocketPath
}

// warnRelativePath warns about a relative file name in a configuration file. Such a name is
// resolved from the working directory, which users rarely expect. There is no warning if that
// is also the directory of peer.yaml.
func (l *loader) warnRelativePath(at Origin, path, text string) {
	if !isPath(path, text) || filepath.IsAbs(text) {
		return
	}
	workDir, _ := os.Stat(".")
	if configDir, _ := os.Stat(l.dir); !os.SameFile(workDir, configDir) {
		l.warn(at, path, "a relative path is resolved from the working directory, not from this file's directory: use an absolute path")
	}
}

// warnExplicitZero warns about an explicit 0 or empty string, because it is later replaced by the
// default (see Fill).
func (l *loader) warnExplicitZero(s *Setting, v reflect.Value) {
	at, set := l.origins[s.Path]
	if !set || !v.IsZero() || s.Default == "" || s.Default == formatValue(v) || l.hasError(s.Path) {
		return
	}
	l.warn(at, s.Path, "%q stands for the default, %q: leave the setting out, or use another value", formatValue(v), s.Default)
}

// warnMissingPassword warns about a Redis URL with a user and no password. Usually the colon was
// forgotten, as in redis://PASSWORD@host.
func (l *loader) warnMissingPassword() {
	if hasLoneUser(l.value("redis.url").String()) && l.value("redis.password_file").IsZero() {
		l.warn(l.origins["redis.url"], "redis.url",
			"it has a user but no password, so peer does not log in: write redis://:PASSWORD@HOST, or set redis.password_file")
	}
}

// WarnPasswordSpaces warns about spaces around the password in a Redis password file. Load calls
// it only if "redis" is listed as needed, because most callers have no need to read secrets.
func (e *Effective) WarnPasswordSpaces() {
	for _, path := range []string{"redis.password_file", "redis.sentinel_password_file"} {
		file := e.value(path).String()
		if checkReadable(file) != nil {
			continue
		}
		if password, _ := secret.ReadPassword(file); password != strings.Trim(password, " \t") {
			e.warn(e.origins[path], path, "the spaces around the password in this file count as part of the password: remove them unless they are intended")
		}
	}
}

const variablePrefix = "PEER_"

// otherVariables matches the PEER_ variables that are not agent settings. They are read by
// clients, set by peer for a command that it runs, or set by Kubernetes for a Service called peer
// or peer-NAME.
var otherVariables = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(
		`^PEER_((CONFIG|HTTP_(CA|CERT|KEY)_FILE|HTTP_AGENT_USER|REDIS_URL_CUT)=|(LOCK|EVENT|WATCH|TEST)_|\w*(SERVICE_(HOST|PORT)|PORT_\d+_(TCP|UDP)|PORT=(tcp|udp)://))`)
})

// CheckUnknownVariables returns a warning for every environment variable that sets nothing, but
// seems intended to. That is so if its name is close to a setting's, or contains the name of a
// flag or the first word of a setting.
func CheckUnknownVariables(environ []string) []*Warning {
	known := []string{"CONFIG", "HTTP_CA_FILE", "HTTP_CERT_FILE", "HTTP_KEY_FILE", "HTTP_AGENT_USER"}
	paths := map[string]string{} // maps the name of a variable or flag to its setting
	settingWords := map[string]bool{"SEED": true, "SEEDS": true}
	for _, s := range Settings {
		name := strings.TrimPrefix(s.Variable(), variablePrefix)
		flag := strings.ToUpper(strings.ReplaceAll(s.Flag, "-", "_"))
		known = append(known, name)
		paths[name] = s.Path
		paths[flag] = s.Path
		first, _, _ := strings.Cut(name, "_")
		settingWords[first] = true
		settingWords[flag] = flag != ""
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
		suggestion := paths[name]
		fix := "`peer help configuration` lists the settings"
		if near := spell.Nearest(name, known); suggestion == "" && near != "" {
			suggestion = paths[near]
			fix = "did you mean " + variablePrefix + near + "?"
		} else if suggestion != "" {
			fix = "did you mean " + findSetting(suggestion).Variable() + "?"
		} else if !settingWords[name] && !slices.ContainsFunc(strings.Split(name, "_"), func(w string) bool { return settingWords[w] }) {
			continue
		}
		fix += fileAdvice(name, suggestion)
		if suggestion == "" {
			suggestion = strings.ToLower(strings.ReplaceAll(name, "_", "."))
		}
		out = append(out, &Warning{SuggestedPath: suggestion, Err: fmt.Errorf("the variable %s sets nothing; %s", k, fix)})
	}
	return out
}

// FormatWarnings returns one line for each warning about the settings or groups at paths, or for
// all warnings if there are no paths.
func FormatWarnings(warnings []*Warning, paths ...string) []string {
	var out []string
	for _, w := range warnings {
		if len(paths) == 0 || slices.ContainsFunc(paths, func(p string) bool { return within(w.Path, p) || within(w.SuggestedPath, p) }) {
			out = append(out, w.Error())
		}
	}
	return out
}
