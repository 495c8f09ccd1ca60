package text

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"
)

// JSONError describes an error from decoding JSON into target, without the names of Go types.
func JSONError(err error, target any) string {
	var typeErr *json.UnmarshalTypeError
	if !errors.As(err, &typeErr) {
		if errors.Is(err, io.ErrUnexpectedEOF) {
			return "the JSON is incomplete"
		}
		return strings.TrimPrefix(err.Error(), "json: ")
	}
	got := map[string]string{"array": "a list", "object": "an object", "string": "a string", "bool": "true or false", "number": "a number"}[typeErr.Value]
	if got == "" {
		got = strings.TrimPrefix(typeErr.Value, "number ")
		if typeErr.Type.Kind() != reflect.Float64 && strings.ContainsAny(got, ".eE") {
			got += " (write it without a decimal point or an exponent)"
		}
	}
	return describeJSONField(reflect.TypeOf(target), typeErr.Field) + ": want " + describeJSONType(typeErr.Type) + ", not " + got
}

// describeJSONField returns the parts of path that are JSON fields of t, as the API spells them. The
// rest of path consists of list positions and map keys.
func describeJSONField(t reflect.Type, path string) string {
	var names []string
	for key := range strings.SplitSeq(path, ".") {
		if name, fieldType := findJSONField(t, key); fieldType != nil {
			names = append(names, name)
			t = fieldType
		}
	}
	return cmp.Or(strings.Join(names, "."), "the body")
}

// findJSONField returns the name and type of the field that key selects in t or in its elements. The
// type is nil if there is no such field.
func findJSONField(t reflect.Type, key string) (string, reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return findJSONField(t.Elem(), key)
	case reflect.Struct:
		for _, field := range reflect.VisibleFields(t) {
			tag, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			name := cmp.Or(tag, field.Name)
			if !field.Anonymous && strings.EqualFold(name, key) {
				return name, field.Type
			}
		}
	}
	return "", nil
}

// describeJSONType describes the JSON value that decodes into t, for an error message.
func describeJSONType(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return describeJSONType(t.Elem())
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Slice, reflect.Array:
		return "a list"
	case reflect.Uint16:
		return "a whole number from 0 to 65535"
	case reflect.Int, reflect.Int32, reflect.Int64, reflect.Uint, reflect.Uint32, reflect.Uint64:
		return "a whole number"
	case reflect.Float64:
		return "a number"
	}
	return "an object"
}
