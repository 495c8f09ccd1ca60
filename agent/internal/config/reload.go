package config

import (
	"crypto/sha256"
	"maps"
	"os"
	"reflect"
	"slices"
)

// Changes sorts the paths of all settings by what a reload did with them.
type Changes struct {
	Applied      []string // changed and in force
	Unchanged    []string
	NeedsRestart []string // changed, but in force only after a restart
}

// Contents has digests of the files that settings name, by the path of the setting. A
// file with new contents counts as a change of its setting.
type Contents map[string][sha256.Size]byte

// ReadContents reads the files that the struct c names.
func ReadContents(c any) Contents {
	out := Contents{}
	for path, v := range fields(reflect.ValueOf(c)) {
		if s := find(path); s == nil || !s.File || v.String() == "" {
			continue
		}
		if fi, err := os.Stat(v.String()); err != nil || !fi.Mode().IsRegular() {
			continue // a pipe is read once
		}
		if b, err := os.ReadFile(v.String()); err == nil {
			out[path] = sha256.Sum256(b)
		}
	}
	return out
}

// Take copies the changed Live settings of the struct next to the struct that into points
// to, except those for which hold returns true. was and is are the Contents of the old
// and of the new settings.
func Take(into, next any, oldFiles, newFiles Contents, hold func(path string) bool) Changes {
	var c Changes
	values := maps.Collect(fields(reflect.ValueOf(next)))
	for path, v := range fields(reflect.ValueOf(into).Elem()) {
		s := find(path)
		switch {
		case equal(v, values[path]) && oldFiles[path] == newFiles[path]:
			c.Unchanged = append(c.Unchanged, path)
		case s != nil && s.Live && !hold(path):
			v.Set(values[path])
			c.Applied = append(c.Applied, path)
		default:
			c.NeedsRestart = append(c.NeedsRestart, path)
		}
	}
	return c
}

// Apply moves path from Unchanged to Applied. It is for a setting that was given as
// before, while another value was in force.
func (c *Changes) Apply(path string) {
	if i := slices.Index(c.Unchanged, path); i >= 0 {
		c.Unchanged = slices.Delete(c.Unchanged, i, i+1)
		c.Applied = append(c.Applied, path)
	}
}

// Origins returns the origins of the settings in force after a reload: those in old for
// the settings that need a restart, and those in next for the others.
func (c Changes) Origins(old, next Origins) Origins {
	needsRestart := func(path string, _ Origin) bool {
		return slices.ContainsFunc(c.NeedsRestart, func(s string) bool {
			return within(path, s)
		})
	}
	out := maps.Clone(next)
	maps.DeleteFunc(out, needsRestart)
	for path, at := range old {
		if needsRestart(path, at) {
			out[path] = at
		}
	}
	return out
}

// equal compares two settings. An empty list or map equals nil.
func equal(a, b reflect.Value) bool {
	if k := a.Kind(); (k == reflect.Slice || k == reflect.Map) && a.Len() == 0 && b.Len() == 0 {
		return true
	}
	return reflect.DeepEqual(a.Interface(), b.Interface())
}
