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
	Line, Column int    // in a file, from 1; else 0
}

// String returns the origin as errors begin with it, such as peer.yaml:3:7.
func (o Origin) String() string {
	switch {
	case o.Name == "":
		return "default"
	case o.Line == 0:
		return o.Name
	}
	return fmt.Sprintf("%s:%d:%d", o.Name, o.Line, o.Column)
}

// Origins has the origin of each setting that is not the default, by its path. Each entry
// of a list or map has its own.
type Origins map[string]Origin

// of returns the origin of the value at path, or else that of the nearest list, map or
// group around it.
func (o Origins) of(path string) Origin {
	for path != "" {
		if at, ok := o[path]; ok {
			return at
		}
		path = path[:max(strings.LastIndexAny(path, ".["), 0)]
	}
	return Origin{}
}

// Locate adds to every Mistake in err where the setting was given, and sorts them by
// place. It drops mistakes that only follow from a setting that could not be read.
func (o Origins) Locate(err error) error {
	found := Mistakes("", err)
	readErrors := slices.DeleteFunc(slices.Clone(found), func(m *Mistake) bool { return m.At == Origin{} })
	var out []*Mistake
	for _, m := range found {
		if m.At != (Origin{}) || m.Path == "" {
			out = append(out, m)
		} else if !slices.ContainsFunc(readErrors, func(read *Mistake) bool { return o.causedBy(m, read) }) {
			out = append(out, &Mistake{Path: m.Path, Err: m.Err, At: o.of(m.Path)})
		}
	}
	slices.SortStableFunc(out, func(a, b *Mistake) int { return a.At.compare(b.At) })
	return Join(out)
}

// causedBy reports whether m, a mistake in the settings that were read, only follows from
// read, a mistake in reading them. This is so if both are about the same setting or one
// contains the other, unless the setting was also given, and read, at another place.
func (o Origins) causedBy(m, read *Mistake) bool {
	path := cmp.Or(read.Path, read.Meant)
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
	return !given || at == read.At
}

// within reports whether path is group or lies in it.
func within(path, group string) bool {
	rest, ok := strings.CutPrefix(path, group)
	return ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
}

// compare sorts flags and variables before files, and files by place.
func (o Origin) compare(b Origin) int {
	return cmp.Or(cmp.Compare(min(o.Line, 1), min(b.Line, 1)), cmp.Compare(o.Name, b.Name), cmp.Compare(o.Line, b.Line), cmp.Compare(o.Column, b.Column))
}

// Mistake is what is wrong with one setting.
type Mistake struct {
	Path string // as in peer.yaml; join[1] is the second entry of a list
	Err  error
	At   Origin // zero for a setting that a Go program made

	Key   string // of an unknown key: its path as it is written
	Meant string // of an unknown key: the path that was probably meant
}

// Error returns one line: the place, the setting and what is wrong.
func (m *Mistake) Error() string {
	text := m.Err.Error()
	last := m.Path[strings.LastIndexByte(m.Path, '.')+1:]
	if m.Path != "" && !strings.HasPrefix(text, last+" ") && (m.At.Name == "" || m.At.Line > 0) {
		text = m.Path + ": " + text
	}
	if m.At.Name != "" {
		text = m.At.String() + ": " + text
	}
	return text
}

// Unwrap returns what is wrong.
func (m *Mistake) Unwrap() error { return m.Err }

// Mistakes returns the errors that errors.Join has joined in err. An error that is not a
// Mistake becomes one of the setting at path.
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

// Join returns the Mistakes as one error, or nil.
func Join(found []*Mistake) error {
	var errs []error
	for _, m := range found {
		errs = append(errs, m)
	}
	return errors.Join(errs...)
}

// Wrong returns err as one or more Mistakes of the setting at path, or nil.
func Wrong(path string, err error) error { return Join(Mistakes(path, err)) }

// splitJoined returns the errors that errors.Join has joined in err.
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
		return []error{err} // fmt.Errorf with several %w
	}
	return out
}
