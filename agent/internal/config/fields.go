package config

import (
	"fmt"
	"iter"
	"reflect"
	"strings"
	"time"
)

// fields iterates over the settings of the struct cfg and their paths in peer.yaml. A nested
// struct is not a setting itself, but a group whose fields are settings.
func fields(cfg reflect.Value) iter.Seq2[string, reflect.Value] {
	return func(yield func(string, reflect.Value) bool) { walk(cfg, "", yield) }
}

// walk yields the settings in the struct cfg, with prefix before their paths. It returns false if
// yield did.
func walk(cfg reflect.Value, prefix string, yield func(string, reflect.Value) bool) bool {
	for i := range cfg.NumField() {
		name := fieldName(cfg.Type().Field(i))
		if name == "" {
			continue
		}
		if v := cfg.Field(i); v.Kind() == reflect.Struct {
			if !walk(v, prefix+name+".", yield) {
				return false
			}
		} else if !yield(prefix+name, v) {
			return false
		}
	}
	return true
}

// fieldName returns the name of a field in peer.yaml, or "" if it is not a setting.
func fieldName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
	if name == "-" {
		return ""
	}
	return name
}

// keysOf returns the fieldName of each field of the struct t.
func keysOf(t reflect.Type) (names []string) {
	for f := range t.Fields() {
		names = append(names, fieldName(f))
	}
	return names
}

// isStructSlice reports whether v is a list of structs, which can be set only in a file.
func isStructSlice(v reflect.Value) bool {
	return v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct
}

// formatEntries iterates over the values of one setting as a person would write them, with their
// paths. A list or a map has one value per entry.
func formatEntries(path string, v reflect.Value) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		switch v.Kind() {
		case reflect.Map:
			for it := v.MapRange(); it.Next(); {
				if !yield(joinPath(path, it.Key().String()), it.Value().String()) {
					return
				}
			}
		case reflect.Slice:
			for i := range v.Len() {
				if !yield(fmt.Sprintf("%s[%d]", path, i), v.Index(i).String()) {
					return
				}
			}
		default:
			if !v.IsZero() {
				yield(path, formatValue(v))
			}
		}
	}
}

// formatValue returns a single value as a person would write it.
func formatValue(v reflect.Value) string {
	if d, ok := v.Interface().(time.Duration); ok {
		return formatDuration(d)
	}
	return fmt.Sprint(v.Interface())
}

// formatDuration formats d without trailing zero units: 72h instead of 72h0m0s.
func formatDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// Kind is the shape of a setting's value.
type Kind int

// The kinds of settings.
const (
	Single     Kind = iota // one value
	Bool                   // true or false
	List                   // several values, or KEY=VALUE
	StructList             // a list of structs, such as services; can be set only in a file
)

// Kinds returns the Kind of each setting of cfg by its path.
func Kinds(cfg any) map[string]Kind {
	kinds := map[string]Kind{}
	for path, v := range fields(reflect.ValueOf(cfg)) {
		switch {
		case isStructSlice(v):
			kinds[path] = StructList
		case v.Kind() == reflect.Slice, v.Kind() == reflect.Map:
			kinds[path] = List
		case v.Kind() == reflect.Bool:
			kinds[path] = Bool
		default:
			kinds[path] = Single
		}
	}
	return kinds
}
