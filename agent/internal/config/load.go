package config

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Sources are where settings come from. Flags override Environ, which overrides File.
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

	target  reflect.Value // the struct that Load fills
	origins Origins
}

// loader is the state of one call of Load.
type loader struct {
	*Effective
	dir  string // the directory of peer.yaml
	errs []error

	inJSONFile bool // the file being decoded is JSON

	needs neededPaths // errors about other settings are dropped; empty means keep all
}

func (l *loader) addError(err error) {
	if err != nil {
		l.errs = append(l.errs, err)
	}
}

// Load reads the settings of src into the struct that into points to. Flags take precedence
// over variables, and variables over files. A setting that src does not have is left unchanged.
// The error joins all syntax errors, unknown keys and values of a wrong type. Valid settings are
// stored despite such errors. needed may list the paths of settings or groups, such as "redis".
// Load then reports only the errors that concern those.
func Load(src Sources, into any, needed ...string) (*Effective, error) {
	l := &loader{needs: needed, Effective: &Effective{target: reflect.ValueOf(into).Elem(), origins: Origins{}}}
	if src.File != "" {
		l.readFiles(src.File, src.Optional)
	}
	environ := parseEnviron(src.Environ)
	for path, v := range fields(l.target) {
		s := findSetting(path)
		if s == nil {
			continue
		}
		text := environ[s.Variable()]
		forClients := text != "" && s.IsForClients != nil && s.IsForClients(text)
		if text != "" && !forClients {
			values := []string{text}
			if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
				values = splitCommas(values)
			}
			l.set(s, v, values, Origin{Name: s.Variable()})
			l.warnFirstSuspicious(Origin{Name: s.Variable()}, path, values, v)
		}
		if values := src.Flags[s.Flag]; s.Flag != "" && values != nil {
			if v.Kind() == reflect.Slice {
				values = splitCommas(values)
			}
			l.set(s, v, values, Origin{Name: "--" + s.Flag})
			l.warnFirstSuspicious(Origin{Name: "--" + s.Flag}, path, values, v)
			l.addError(l.rejectSecretFlag(*s, values))
		}
		l.warnExplicitZero(s, v)
	}
	// `peer lock` removes the password from the Redis URL that it passes to its command, and then
	// sets this variable. A missing password deserves no warning in that case.
	if environ["PEER_REDIS_URL_CUT"] == "" {
		l.warnMissingPassword()
	}
	if slices.Contains(needed, "redis") {
		l.WarnPasswordSpaces()
	}
	l.reportUnknownVariables(src.Environ)
	slices.SortStableFunc(l.Warnings, func(a, b *Warning) int { return a.At.compare(b.At) })
	return l.Effective, errors.Join(l.needs.filter(l.errs, nil)...)
}

// set parses values from a flag or a variable into v, the field of the setting s. They replace
// any value from a file, except that maps are merged.
func (l *loader) set(s *Setting, v reflect.Value, values []string, from Origin) {
	path := s.Path
	if err := parseAll(v, values); err != nil {
		l.addError(&Mistake{Path: path, At: from, Err: err})
		return
	}
	if v.Kind() == reflect.Map {
		for _, kv := range values {
			k, _, _ := strings.Cut(kv, "=")
			l.origins[joinPath(path, k)] = from
		}
		return
	}
	maps.DeleteFunc(l.origins, func(p string, _ Origin) bool { return strings.HasPrefix(p, path+"[") })
	l.origins[path] = from
	if s.Overrides != nil {
		for _, p := range s.Overrides(values[0]) {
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

// msgPasswordFile is the fix for a password in redis.url, the only setting that can contain a secret.
const msgPasswordFile = "put the password in a file, and name that in redis.password_file or PEER_REDIS_PASSWORD_FILE"

// rejectSecretFlag returns an error if the flag of s carries a secret.
func (l *loader) rejectSecretFlag(s Setting, values []string) error {
	if s.Redact == nil {
		return nil
	}
	if _, secret := s.Redact(values[0]); !secret {
		return nil
	}
	return &Mistake{Path: s.Path, At: Origin{Name: "--" + s.Flag}, Err: fmt.Errorf(
		"it carries a password, which every user on this host can read in the list of processes; set %s instead, or %s",
		s.Variable(), msgPasswordFile)}
}

// parseEnviron converts KEY=VALUE strings to a map.
func parseEnviron(environ []string) map[string]string {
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
func (e *Effective) value(path string) reflect.Value { return valueOf(e.target, path) }

// valueOf returns the field of the struct c that holds the setting at path.
func valueOf(c reflect.Value, path string) reflect.Value {
	for p, v := range fields(c) {
		if p == path {
			return v
		}
	}
	panic("no setting " + path)
}
