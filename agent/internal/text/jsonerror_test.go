package text

import (
	"encoding/json"
	"testing"
)

func TestJSONErrorNamesTheFieldWithEveryCompiler(t *testing.T) {
	type Address struct {
		Port int `json:"port,omitempty"`
	}
	type request struct {
		Address
		Tags   []string
		Meta   map[string]string  `json:"meta"`
		List   []*Address         `json:"list"`
		Tagged map[string]Address `json:"tagged"`
	}
	for body, want := range map[string]string{
		`[]`:                             "the body: want an object, not a list",
		`{"PORT":"80"}`:                  "port: want a whole number, not a string",
		`{"tags":["a",2]}`:               "Tags: want a string, not a number",
		`{"meta":{"App.port":2}}`:        "meta: want a string, not a number",
		`{"list":[{},{"port":[]}]}`:      "list.port: want a whole number, not a list",
		`{"tagged":{"lan":{"port":{}}}}`: "tagged.port: want a whole number, not an object",
	} {
		var target request
		err := json.Unmarshal([]byte(body), &target)
		if got := JSONError(err, &target); got != want {
			t.Errorf("JSONError for %s = %q, want %q", body, got, want)
		}
	}
}
