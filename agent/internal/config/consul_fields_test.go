package config

import (
	"reflect"
	"testing"

	"github.com/peerhq/peer/internal/app/checks"
)

// A field that checkSpecToMap omits would be accepted in a Consul file, and then dropped.
func TestEveryCheckFieldSurvivesAConsulFile(t *testing.T) {
	notInConsul := map[string]bool{"CAFile": true, "Eager": true}
	empty := checkSpecToMap(checks.Spec{})
	for field := range reflect.TypeFor[checks.Spec]().Fields() {
		var spec checks.Spec
		switch value := reflect.ValueOf(&spec).Elem().FieldByIndex(field.Index); value.Kind() {
		case reflect.String:
			value.SetString("set")
		case reflect.Bool:
			value.SetBool(true)
		case reflect.Int, reflect.Int64:
			value.SetInt(1)
		case reflect.Map:
			value.Set(reflect.MakeMap(field.Type))
		default:
			value.Set(reflect.New(field.Type.Elem()))
		}
		if dropped := reflect.DeepEqual(checkSpecToMap(spec), empty); dropped != notInConsul[field.Name] {
			t.Errorf("checkSpecToMap drops Spec.%s: %v, want %v; add it there, or to notInConsul", field.Name, dropped, notInConsul[field.Name])
		}
	}
}
