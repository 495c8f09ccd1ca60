package config

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/peerhq/peer/internal/secret"
)

// neededPaths lists the settings or groups that a caller of Load uses, such as "redis". Only
// errors that may concern one of them are reported. An empty list means all settings.
type neededPaths []string

// overlaps reports whether the setting or group at path lies in, or contains, a needed one.
func (n neededPaths) overlaps(path string) bool {
	return slices.ContainsFunc(n, func(p string) bool { return within(path, p) || within(p, path) })
}

// filter returns the relevant errors in errs. text is the content of the file that caused them,
// or nil.
func (n neededPaths) filter(errs []error, text []byte) []error {
	if len(n) == 0 {
		return errs
	}
	return slices.DeleteFunc(splitJoined(errors.Join(errs...)), func(err error) bool { return !n.relevant(err, text) })
}

// relevant reports whether err may concern a needed setting. In doubt it returns true.
func (n neededPaths) relevant(err error, text []byte) bool {
	m, ok := errors.AsType[*Mistake](err)
	if !ok {
		return !n.onlyServices(text)
	}
	written := m.Path + m.Key // one of them is empty
	group := ""
	key := written
	if i := strings.LastIndexByte(written, '.'); i >= 0 {
		group = written[:i]
		key = written[i+1:]
	}
	noSuggestion := m.Key != "" && m.Key == m.Meant
	switch {
	case n.overlaps(written), n.overlaps(m.Meant):
		return true
	case key == "redis" && n.overlaps(key): // a redis key that was indented too far
		return true
	case written == "", noSuggestion && group == "":
		return !n.onlyServices(text)
	}
	return noSuggestion && n.overlaps(group)
}

// onlyServices reports whether the file content text defines services and has no key of a
// needed group. It is a textual guess, for errors that cannot be traced to a setting. Services
// have the keys name and http too, so these count only without indentation, or in a JSON file.
func (n neededPaths) onlyServices(text []byte) bool {
	s := strings.ToLower(strings.TrimSpace(string(secret.Decode(text))))
	return strings.Contains(s, "service") && !slices.ContainsFunc(n, func(path string) bool {
		group, _, _ := strings.Cut(path, ".")
		start := `(?m)^["']?`
		if group == "redis" || strings.HasPrefix(s, "{") {
			start = ""
		}
		return regexp.MustCompile(start + regexp.QuoteMeta(group) + `["']?\s*[:.]`).MatchString(s)
	})
}
