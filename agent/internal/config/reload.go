package config

import (
	"crypto/sha256"
	"maps"
	"os"
	"reflect"
	"slices"

	"github.com/peerhq/peer/internal/base/secret"
)

// Changes is the result of a reload: the paths of all settings, grouped by outcome.
type Changes struct {
	Applied      []string // changed and now in effect
	Unchanged    []string
	NeedsRestart []string // changed, but in effect only after a restart
}

// FileDigests maps the path of a setting that names a file to the digest of that file. A file with
// new contents counts as a change of its setting.
type FileDigests map[string][sha256.Size]byte

// ReadFileDigests returns the digests of the files that the settings in the struct c name.
func ReadFileDigests(c any) FileDigests {
	out := FileDigests{}
	for path, v := range fields(reflect.ValueOf(c)) {
		if s := findSetting(path); s == nil || !s.WatchFile || v.String() == "" {
			continue
		}
		if fi, err := os.Stat(v.String()); err != nil || !fi.Mode().IsRegular() {
			continue // a pipe can be read only once
		}
		if b, err := secret.ReadPEM(v.String()); err == nil { // no other kind of file may be larger
			out[path] = sha256.Sum256(b)
		}
	}
	return out
}

// ApplyReload copies each changed setting that can be reloaded (Setting.Reloadable)
// from the struct next to the struct that into points to. A setting for which needsRestart
// returns true is not copied either. oldFiles and newFiles are the file digests for into and
// next.
func ApplyReload(into, next any, oldFiles, newFiles FileDigests, needsRestart func(path string) bool) Changes {
	var c Changes
	values := maps.Collect(fields(reflect.ValueOf(next)))
	for path, v := range fields(reflect.ValueOf(into).Elem()) {
		s := findSetting(path)
		switch {
		case equal(v, values[path]) && oldFiles[path] == newFiles[path]:
			c.Unchanged = append(c.Unchanged, path)
		case s != nil && s.Reloadable && !needsRestart(path):
			v.Set(values[path])
			c.Applied = append(c.Applied, path)
		default:
			c.NeedsRestart = append(c.NeedsRestart, path)
		}
	}
	return c
}

// MarkApplied moves path from Unchanged to Applied. It is for a setting that was overridden at run
// time, such as the log level. The reload restores the configured value, so the setting changes
// although the files have not.
func (c *Changes) MarkApplied(path string) {
	if i := slices.Index(c.Unchanged, path); i >= 0 {
		c.Unchanged = slices.Delete(c.Unchanged, i, i+1)
		c.Applied = append(c.Applied, path)
	}
}

// Origins returns where each setting in effect after a reload comes from (flag, variable or
// file position). Settings that need a restart keep their origin in old; the others get the
// origin in next.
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
