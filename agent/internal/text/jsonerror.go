package text

import (
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// JSONError describes a JSON decoding error without the names of Go types.
func JSONError(err error) string {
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
	return describeJSONField(typeErr.Field) + ": want " + describeJSONType(typeErr.Type) + ", not " + got
}

// describeJSONField returns the path of a field as the client wrote it. The keys of one API begin in
// the same letter case, so a part in the other case is the Go name of an embedded struct.
func describeJSONField(field string) string {
	if field == "" {
		return "the body"
	}
	capitalized := func(name string) bool {
		first, _ := utf8.DecodeRuneInString(name)
		return unicode.IsUpper(first)
	}
	path := strings.Split(field, ".")
	key := path[len(path)-1]
	path = slices.DeleteFunc(path, func(name string) bool { return capitalized(name) != capitalized(key) })
	return strings.Join(path, ".")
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
