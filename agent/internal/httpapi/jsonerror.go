package httpapi

import (
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"
	"unicode"
)

// describeJSONError describes a JSON decoding error without the names of Go types.
func describeJSONError(err error) string {
	var typeErr *json.UnmarshalTypeError
	if !errors.As(err, &typeErr) {
		if errors.Is(err, io.ErrUnexpectedEOF) {
			return "it ends too early"
		}
		return strings.TrimPrefix(err.Error(), "json: ")
	}
	// The path contains the Go names of embedded structs: leave them out.
	var path []string
	for name := range strings.SplitSeq(typeErr.Field, ".") {
		if name != "" && !unicode.IsUpper([]rune(name)[0]) {
			path = append(path, name)
		}
	}
	where := "the body"
	if len(path) > 0 {
		where = strings.Join(path, ".")
	}
	got := map[string]string{"array": "a list", "object": "an object", "string": "a text", "bool": "true or false"}[typeErr.Value]
	if got == "" {
		got = strings.TrimPrefix(typeErr.Value, "number ")
	}
	return where + ": want " + describeJSONType(typeErr.Type) + ", not " + got
}

// describeJSONType describes the JSON value that decodes into t, for an error message.
func describeJSONType(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return describeJSONType(t.Elem())
	case reflect.String:
		return "a text"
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
