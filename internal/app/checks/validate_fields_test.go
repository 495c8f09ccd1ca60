package checks_test

import (
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/app/checks"
)

// A field that Validate overlooks would accept any value, on any kind of check.
func TestEveryFieldOfACheckIsValidated(t *testing.T) {
	anyValueFits := map[string]bool{"ExpireAfter": true, "Eager": true} // the registry checks the first
	nonsense := map[reflect.Kind]any{
		reflect.String: strings.Repeat("\n", 3000), reflect.Bool: true, reflect.Int: -1, reflect.Int64: -1, reflect.Map: http.Header{"\n": {""}},
	}
	for field := range reflect.TypeFor[checks.Spec]().Fields() {
		if anyValueFits[field.Name] {
			continue
		}
		value, known := nonsense[field.Type.Kind()]
		if !known {
			t.Fatalf("Spec.%s has a new type: add an invalid value of it to this test", field.Name)
		}
		spec := checks.Spec{TCP: "host:80"} // no option of HTTP, gRPC or TLS fits it
		reflect.ValueOf(&spec).Elem().FieldByIndex(field.Index).Set(reflect.ValueOf(value).Convert(field.Type))
		if spec.Validate() == nil {
			t.Errorf("Validate accepts nonsense in Spec.%s: add a rule for it, or list it in anyValueFits", field.Name)
		}
	}
}
