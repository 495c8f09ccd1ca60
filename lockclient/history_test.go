package lockclient

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/ledger"
)

// filled returns a T whose exported fields all have different values that are not zero.
func filled[T any]() (out T) {
	for field, value := range reflect.ValueOf(&out).Elem().Fields() {
		n := int64(field.Index[0] + 1)
		switch {
		case !field.IsExported():
		case value.CanInt():
			value.SetInt(n)
		case value.CanUint():
			value.SetUint(uint64(n))
		case value.Kind() == reflect.String:
			value.SetString(field.Name)
		case value.Kind() == reflect.Bool:
			value.SetBool(true)
		default:
			value.Set(reflect.ValueOf(time.Unix(n, 0)))
		}
	}
	return out
}

// exportedFields returns the text of each exported field of a struct, by its name.
func exportedFields(v any) map[string]string {
	fields := map[string]string{}
	for field, value := range reflect.ValueOf(v).Fields() {
		if field.IsExported() {
			fields[field.Name] = fmt.Sprint(value)
		}
	}
	return fields
}

func TestPublicRunHasEveryFieldOfTheStoredOne(t *testing.T) {
	stored := filled[ledger.Run]()
	got := exportedFields(publicRuns([]ledger.Run{stored})[0])
	if want := exportedFields(stored); !reflect.DeepEqual(got, want) {
		t.Errorf("public run = %v, want %v", got, want)
	}
}

func TestEveryFieldOfAReportReachesTheLedger(t *testing.T) {
	report := filled[RunReport]()
	report.Role = RoleWork
	want := exportedFields(report)
	delete(want, "Role")
	want["OnlyExcludes"] = "true"
	if got := exportedFields(report.forLedger()); !reflect.DeepEqual(got, want) {
		t.Errorf("stored report = %v, want %v", got, want)
	}
}
