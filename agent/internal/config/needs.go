package config

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

// neededPaths lists the settings or groups that a caller of Load uses, such as "redis". Only
// errors that may concern one of them are reported. An empty list means all settings.
type neededPaths []string

// overlaps reports whether the setting or group at path lies in, or contains, a needed one.
func (n neededPaths) overlaps(path string) bool {
	return slices.ContainsFunc(n, func(p string) bool { return within(path, p) || within(p, path) })
}

// filter returns the relevant errors in errs. content is the file that caused them, or nil.
func (n neededPaths) filter(errs []error, content []byte) []error {
	if len(n) == 0 {
		return errs
	}
	return slices.DeleteFunc(splitJoined(errors.Join(errs...)), func(err error) bool { return !n.relevant(err, content) })
}

// relevant reports whether err may concern a needed setting. In doubt it returns true.
func (n neededPaths) relevant(err error, content []byte) bool {
	m, ok := errors.AsType[*Mistake](err)
	if !ok {
		return !n.definesOnlyServices(content)
	}
	// An error has Path for a known setting, or UnknownKey for an unknown key. SuggestedPath is
	// the path that an unknown key was probably intended to be, and equals UnknownKey if there is
	// no suggestion.
	written := m.Path + m.UnknownKey
	group := ""
	key := written
	if i := strings.LastIndexByte(written, '.'); i >= 0 {
		group = written[:i]
		key = written[i+1:]
	}
	noSuggestion := m.UnknownKey != "" && m.UnknownKey == m.SuggestedPath
	switch {
	case n.overlaps(written), n.overlaps(m.SuggestedPath):
		return true
	case key == "redis" && n.overlaps(key): // the group redis, indented below another key by mistake
		return true
	case written == "", noSuggestion && group == "":
		return !n.definesOnlyServices(content)
	}
	return noSuggestion && n.overlaps(group)
}

// definesOnlyServices reports whether a file defines services and has no key of a needed group.
// Errors in such a file are irrelevant. This is a guess from the file's text, for errors that
// cannot be traced to a setting, such as syntax errors.
//
// The keys name and http also occur inside a service. So a key must be at the start of a line to
// count as a needed group. The key redis, and any key in a JSON file, counts anywhere.
func (n neededPaths) definesOnlyServices(content []byte) bool {
	s := strings.ToLower(strings.TrimSpace(string(content)))
	return strings.Contains(s, "service") && !slices.ContainsFunc(n, func(path string) bool {
		group, _, _ := strings.Cut(path, ".")
		anchor := `(?m)^["']?`
		if group == "redis" || strings.HasPrefix(s, "{") {
			anchor = ""
		}
		return regexp.MustCompile(anchor + regexp.QuoteMeta(group) + `["']?\s*[:.]`).MatchString(s)
	})
}
