package consul

import (
	"strings"
	"testing"
)

// A value of the wrong type is reported by its key, without the names of Go's types.
func TestWrongTypeErrorNamesTheKey(t *testing.T) {
	for _, tt := range []struct {
		key   string
		value any
		want  string
	}{
		{"port", "8080.0", "Port: want a whole number from 0 to 65535, not 8080.0 (write it without a decimal point"},
		{"port", "http", "Port: want a whole number from 0 to 65535, not a string"},
		{"tags", "a", "Tags: want a list, not a string"},
		{"check", "ttl", `want a JSON object, not "ttl"`},
		{"check", map[string]any{"http": []any{"a"}}, "HTTP: want a string, not a list"},
		{"check", map[string]any{"ttl": []any{"a"}}, "TTL: want a whole number, not a list"},
		{"tags", []any{"a", []any{"b"}}, "Tags: want a string, not a list"},
	} {
		_, _, err := ServiceFromFile(map[string]any{"name": "web", tt.key: tt.value})
		if err == nil || !strings.HasPrefix(err.Error(), tt.want) {
			t.Errorf("ServiceFromFile with %s=%v: error = %v, want the prefix %s", tt.key, tt.value, err, tt.want)
		}
	}
}
