package config

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Sources are where settings come from. Later ones take precedence.
type Sources struct {
	// File is the path of peer.yaml; conf.d beside it is read too. Empty: no file.
	File string
	// Optional says that File may be missing.
	Optional bool
	// Environ has the environment variables as KEY=VALUE. An empty value counts as unset.
	Environ []string
	// Flags has the values given on the command line, by the name of the flag.
	Flags map[string][]string
}

// Effective is the result of Load: the settings that were read, with their origins.
type Effective struct {
	Warnings []*Warning // Load sorts them by origin
	Files    []string   // the files that were read, in order

	into    reflect.Value
	origins Origins
}

// loader is the state of one call of Load.
type loader struct {
	*Effective
	dir  string // the directory of peer.yaml
	errs []error

	needs neededPaths
}

func (l *loader) add(err error) {
	if err != nil {
		l.errs = append(l.errs, err)
	}
}

// Load reads the settings of src into the struct that into points to. Flags take precedence
// over variables, and variables over files. A setting that src does not have is left unchanged.
// The error joins all errors of syntax, names and types; the other settings are set even then.
// If needed lists settings or groups, errors that concern none of them are left out.
func Load(src Sources, into any, needed ...string) (*Effective, error) {
	l := &loader{needs: needed, Effective: &Effective{into: reflect.ValueOf(into).Elem(), origins: Origins{}}}
	if src.File != "" {
		l.readFiles(src.File, src.Optional)
	}
	environ := variables(src.Environ)
	for path, v := range fields(l.into) {
		s := find(path)
		if s == nil {
			continue
		}
		text := environ[s.Variable()]
		forClients := text != "" && s.Foreign != nil && s.Foreign(text)
		if text != "" && !forClients {
			values := []string{text}
			if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
				values = splitCommas(values)
			}
			l.set(s, v, values, Origin{Name: s.Variable()})
			l.inspectAll(Origin{Name: s.Variable()}, path, values, v)
		}
		if values := src.Flags[s.Flag]; s.Flag != "" && values != nil {
			if v.Kind() == reflect.Slice {
				values = splitCommas(values)
			}
			l.set(s, v, values, Origin{Name: "--" + s.Flag})
			l.inspectAll(Origin{Name: "--" + s.Flag}, path, values, v)
			l.add(l.rejectSecretFlag(*s, values))
		}
		l.inspectZero(s, v)
	}
	if environ["PEER_REDIS_URL_CUT"] == "" { // `peer lock` sets it when it removes the password
		l.inspectLogin()
	}
	l.Warnings = append(l.Warnings, Stray(src.Environ)...)
	slices.SortStableFunc(l.Warnings, func(a, b *Warning) int { return a.At.compare(b.At) })
	return l.Effective, errors.Join(l.needs.filter(l.errs, nil)...)
}

// set sets v, the value of s, from a flag or a variable. It replaces the value of a file;
// maps are merged.
func (l *loader) set(s *Setting, v reflect.Value, values []string, from Origin) {
	path := s.Path
	if err := parseAll(v, values); err != nil {
		l.add(&Mistake{Path: path, At: from, Err: err})
		return
	}
	if v.Kind() == reflect.Map {
		for _, kv := range values {
			k, _, _ := strings.Cut(kv, "=")
			l.origins[join(path, k)] = from
		}
		return
	}
	maps.DeleteFunc(l.origins, func(p string, _ Origin) bool { return strings.HasPrefix(p, path+"[") })
	l.origins[path] = from
	if s.Replaces != nil {
		for _, p := range s.Replaces(values[0]) {
			l.value(p).SetZero()
			delete(l.origins, p)
		}
	}
}

// hasError reports whether an error was already recorded for the setting at path.
func (l *loader) hasError(path string) bool {
	return slices.ContainsFunc(l.errs, func(err error) bool {
		m, ok := errors.AsType[*Mistake](err)
		return ok && m.Path == path
	})
}

// rejectSecretFlag returns an error if the flag of s carries a secret.
func (l *loader) rejectSecretFlag(s Setting, values []string) error {
	if s.Redact == nil {
		return nil
	}
	if _, secret := s.Redact(values[0]); !secret {
		return nil
	}
	return &Mistake{Path: s.Path, At: Origin{Name: "--" + s.Flag}, Err: fmt.Errorf(
		"it carries a password, which everybody on this host can read in the list of processes; put it into %s, or the password into a separate file", s.Variable())}
}

func variables(environ []string) map[string]string {
	out := make(map[string]string, len(environ))
	for _, kv := range environ {
		k, v, _ := strings.Cut(kv, "=")
		out[k] = v
	}
	return out
}

// Origins returns where each setting comes from.
func (e *Effective) Origins() Origins { return e.origins }

// value returns the setting at path.
func (e *Effective) value(path string) reflect.Value { return valueOf(e.into, path) }

func valueOf(c reflect.Value, path string) reflect.Value {
	for p, v := range fields(c) {
		if p == path {
			return v
		}
	}
	panic("no setting " + path)
}
