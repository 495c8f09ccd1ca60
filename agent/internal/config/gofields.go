package config

import (
	"maps"
	"reflect"
	"slices"
	"strings"
)

// GoField returns the field of the struct cfg that has the setting at path, such as
// Config.Services[0].Port for services[0].port.
func GoField(cfg any, path string) string {
	names := []string{"Config"}
	t := reflect.TypeOf(cfg)
	for part := range strings.SplitSeq(path, ".") {
		key, _, _ := strings.Cut(part, "[")
		for t.Kind() == reflect.Slice || t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if t.Kind() == reflect.Struct {
			if i := slices.Index(keysOf(t), key); i >= 0 {
				part = t.Field(i).Name + part[len(key):]
				t = t.Field(i).Type
			}
		}
		names = append(names, part)
	}
	return strings.Join(names, ".")
}

// LocateInFields is Origins.Locate for a struct cfg that a Go program has filled: the origin of
// each Mistake in err is its field.
func LocateInFields(cfg any, err error) error {
	found := Mistakes("", err)
	for _, m := range found {
		if m.Path != "" {
			m.At = Origin{Name: GoField(cfg, m.Path)}
		}
	}
	return Join(found)
}

// NonDefault returns the paths of the settings in group whose value in the struct cfg is neither
// zero nor the default. group may be a single setting.
func NonDefault(cfg any, group string) (paths []string) {
	defaults := reflect.New(reflect.TypeOf(cfg))
	Fill(defaults.Interface())
	byPath := maps.Collect(fields(defaults.Elem()))
	for path, v := range fields(reflect.ValueOf(cfg)) {
		if within(path, group) && !v.IsZero() && !reflect.DeepEqual(v.Interface(), byPath[path].Interface()) {
			paths = append(paths, path)
		}
	}
	return paths
}
