package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// fixForBody says how to correct a body that failed to decode into a value of type t.
func fixForBody(err error, body []byte, t reflect.Type) string {
	if errors.As(err, new(*json.SyntaxError)) || errors.Is(err, io.ErrUnexpectedEOF) {
		return "send a complete JSON object, with double quotes around names and strings and no trailing commas"
	}
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fixForType(typeErr)
	}
	fix := fixForUnknownField(json.NewDecoder(bytes.NewReader(body)), t, "this request")
	return cmp.Or(fix, "see /openapi.json for the format of the body")
}

// fixForType says how to write the type of value that the decoder expected.
func fixForType(err *json.UnmarshalTypeError) string {
	if strings.HasSuffix(strings.ToLower(err.Field), "_ms") && err.Type.Kind() == reflect.Int64 {
		return "send a whole number of milliseconds without quotes, such as 30000 for 30 seconds"
	}
	switch t := indirect(err.Type); t.Kind() {
	case reflect.Struct:
		return "send an object, which " + describeFields(jsonFields(t))
	case reflect.Map:
		return `send an object, such as {"KEY":"VALUE"}`
	case reflect.Slice:
		return "put the values in square brackets, even if there is only one"
	case reflect.String:
		return "send a string in double quotes"
	case reflect.Bool:
		return "send true or false without quotes"
	}
	return "send a number in the allowed range, without quotes"
}

// fixForUnknownField reads one value of type t from d, and returns the fix for its first unknown
// field, or "" if there is none. The fix refers to the value as subject.
//
// encoding/json reports the same field, but does not say which object contains it.
func fixForUnknownField(d *json.Decoder, t reflect.Type, subject string) string {
	t = indirect(t)
	if t.Kind() != reflect.Struct && t.Kind() != reflect.Slice {
		_ = d.Decode(new(json.RawMessage)) // skips the value, whose syntax has already been checked
		return ""
	}
	opening, _ := d.Token()
	switch {
	case opening == json.Delim('[') && t.Kind() == reflect.Slice:
		for d.More() {
			if fix := fixForUnknownField(d, t.Elem(), subject); fix != "" {
				return fix
			}
		}
	case opening == json.Delim('{') && t.Kind() == reflect.Struct:
		fields := jsonFields(t)
		for d.More() {
			key, _ := d.Token()
			name := strings.ToLower(fmt.Sprint(key)) // encoding/json ignores case
			if fields[name] == nil {
				return suggest(name, slices.Sorted(maps.Keys(fields)), subject+" "+describeFields(fields))
			}
			if fix := fixForUnknownField(d, fields[name], `"`+name+`"`); fix != "" {
				return fix
			}
		}
	default:
		return "" // null
	}
	_, _ = d.Token() // the closing bracket
	return ""
}

// describeFields completes a sentence about an object by listing its fields.
func describeFields(fields map[string]reflect.Type) string {
	if len(fields) == 0 {
		return "accepts no fields"
	}
	return "accepts these fields: " + strings.Join(slices.Sorted(maps.Keys(fields)), ", ")
}

// jsonFields returns the types of a struct's fields, including embedded ones, by JSON name.
func jsonFields(t reflect.Type) map[string]reflect.Type {
	fields := map[string]reflect.Type{}
	for _, field := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name != "" && name != "-" {
			fields[name] = field.Type
		}
	}
	return fields
}

// indirect returns the type that t points to, or t itself if it is not a pointer.
func indirect(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}
