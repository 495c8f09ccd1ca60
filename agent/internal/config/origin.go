package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Origin is where a value comes from: a flag, a variable or a place in a file. The zero
// Origin means that the value is the default.
type Origin struct {
	Name         string // --http, PEER_HTTP_ADDR or the path of a file
	Line, Column int    // position in a file, from 1; otherwise 0
}

// String formats the origin as the prefix of an error, such as peer.yaml:3:7.
func (o Origin) String() string {
	switch {
	case o.Name == "":
		return "default"
	case o.Line == 0:
		return o.Name
	}
	return fmt.Sprintf("%s:%d:%d", o.Name, o.Line, o.Column)
}

// Origins maps the path of each setting that is not the default to its origin. Each entry of a
// list or map has an origin of its own.
type Origins map[string]Origin

// of returns the origin of the value at path, or else the origin of the nearest enclosing list,
// map or group.
func (o Origins) of(path string) Origin {
	for path != "" {
		if at, ok := o[path]; ok {
			return at
		}
		path = path[:max(strings.LastIndexAny(path, ".["), 0)]
	}
	return Origin{}
}

// Locate fills in the origin of each Mistake in the joined error err, and sorts them by origin.
// A read error (bad syntax, key or type) has an origin already; a validation error has none yet.
// Locate drops a validation error that only follows from a read error, and all but the first maxMistakes.
func (o Origins) Locate(err error) error {
	found := Mistakes("", err)
	readErrors := slices.DeleteFunc(slices.Clone(found), func(m *Mistake) bool { return m.At == Origin{} })
	if len(readErrors) > maxMistakes { // comparing each with each validation error would take quadratic time
		found = readErrors
	}
	var out []*Mistake
	for _, m := range found {
		if m.At != (Origin{}) || m.Path == "" {
			out = append(out, m)
		} else if !slices.ContainsFunc(readErrors, func(readErr *Mistake) bool { return o.causedBy(m, readErr) }) {
			out = append(out, &Mistake{Path: m.Path, Err: m.Err, At: o.of(m.Path)})
		}
	}
	slices.SortStableFunc(out, func(a, b *Mistake) int { return a.At.compare(b.At) })
	if more := len(out) - maxMistakes; more > 0 {
		out = append(out[:maxMistakes], &Mistake{At: out[maxMistakes].At, Err: fmt.Errorf("%d more errors from here on are not shown", more)})
	}
	return Join(out)
}

// maxMistakes is how many errors are reported at once.
const maxMistakes = 100

// causedBy reports whether the validation error m is only a consequence of readErr. That requires
// that both are about the same setting, or that one path contains the other. If the setting also
// got a valid value from another origin, m is about that value and the result is false.
func (o Origins) causedBy(m, readErr *Mistake) bool {
	path := cmp.Or(readErr.Path, readErr.SuggestedPath)
	if path == "" {
		return false
	}
	inner := path
	if within(m.Path, path) {
		inner = m.Path
	} else if !within(path, m.Path) {
		return false
	}
	at, given := o[inner]
	return !given || at == readErr.At
}

// within reports whether path is group or lies in it.
func within(path, group string) bool {
	rest, ok := strings.CutPrefix(path, group)
	return ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
}

// compare sorts flags and variables before files, and files by name, line and column.
func (o Origin) compare(b Origin) int {
	return cmp.Or(cmp.Compare(min(o.Line, 1), min(b.Line, 1)), cmp.Compare(o.Name, b.Name), cmp.Compare(o.Line, b.Line), cmp.Compare(o.Column, b.Column))
}

// Mistake is an error in one setting, with the origin of its value.
type Mistake struct {
	Path string // as in peer.yaml; join[1] is the second entry of a list
	Err  error
	At   Origin // zero if a Go program set the value

	UnknownKey    string // for an unknown key, its path as written
	SuggestedPath string // for an unknown key, the path that was probably intended
}

// Error returns one line: the origin, the setting and what is wrong.
func (m *Mistake) Error() string {
	text := m.Err.Error()
	last := m.Path[strings.LastIndexByte(m.Path, '.')+1:]
	textNamesSetting := strings.HasPrefix(text, last+" ")
	fromFlagOrVariable := m.At.Name != "" && m.At.Line <= 0
	if m.Path != "" && !textNamesSetting && !fromFlagOrVariable {
		text = m.Path + ": " + text
	}
	if m.At.Name != "" {
		text = m.At.String() + ": " + text
	}
	return text
}

// Unwrap returns the underlying error.
func (m *Mistake) Unwrap() error { return m.Err }

// Mistakes splits a joined error into its parts. A part that is not a Mistake is wrapped in one
// for the setting at path.
func Mistakes(path string, err error) []*Mistake {
	var out []*Mistake
	for _, e := range splitJoined(err) {
		m := (*Mistake)(nil)
		if !errors.As(e, &m) {
			m = &Mistake{Path: path, Err: e}
		}
		out = append(out, m)
	}
	return out
}

// Join is errors.Join for Mistakes.
func Join(found []*Mistake) error {
	var errs []error
	for _, m := range found {
		errs = append(errs, m)
	}
	return errors.Join(errs...)
}

// Wrong marks err as an error in the setting at path, by wrapping each part in a Mistake. It
// returns nil if err is nil.
func Wrong(path string, err error) error { return Join(Mistakes(path, err)) }

// splitJoined returns the errors that errors.Join has joined in err, recursively.
func splitJoined(err error) []error {
	if err == nil {
		return nil
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return []error{err}
	}
	var out []error
	var lines []string
	for _, e := range joined.Unwrap() {
		out = append(out, splitJoined(e)...)
		lines = append(lines, e.Error())
	}
	if strings.Join(lines, "\n") != err.Error() {
		return []error{err} // not errors.Join, but fmt.Errorf with several %w: keep it whole
	}
	return out
}
