package httpapi

import (
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

// docOpenings maps the words that follow the name in a Go doc comment to the words that open its
// OpenAPI description. The first match wins.
var docOpenings = [][2]string{
	{"answers ", "The response to "},
	{"says that ", "True if "},
	{"says ", ""},
	{"is ", ""},
	{"", ""},
}

// capitalizedWord includes a leading dot, so that a qualified name is not mistaken for a field.
var capitalizedWord = regexp.MustCompile(`\.?\b[A-Z]\w*`)

// openAPIText rewrites the doc comment of typ, or of one of its fields, for readers who see only
// JSON. It drops the name that opens the comment, and refers to fields by their JSON names.
func openAPIText(comment, name string, typ reflect.Type) string {
	for _, opening := range docOpenings {
		if rest, ok := strings.CutPrefix(comment, name+" "+opening[0]); ok {
			comment = opening[1] + rest
			break
		}
	}
	return sentence(capitalizedWord.ReplaceAllStringFunc(comment, func(word string) string {
		field, _ := typ.FieldByName(word)
		key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		isProperNoun := word == "Redis" || word == "HTTP"
		if key == "" || isProperNoun {
			return word
		}
		return "`" + key + "`"
	}))
}

func TestOpenAPITextConvertsGoCommentsToDescriptions(t *testing.T) {
	for comment, want := range map[string]string{
		"Lease answers POST /v1/locks":       "The response to POST /v1/locks.",
		"Lease is valid for ExpiresInMS":     "Valid for `expires_in_ms`.",
		"Lease says that Redis has the lock": "True if Redis has the lock.",
		"a secret":                           "A secret.",
	} {
		if got := openAPIText(comment, "Lease", reflect.TypeFor[api.Lease]()); got != want {
			t.Errorf("openAPIText(%q) = %q, want %q", comment, got, want)
		}
	}
}
