package leases

import (
	"context"
	"errors"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
)

func TestOnlyOperatorsCanAcquireAnElectionsRequestsLock(t *testing.T) {
	var user access.User
	table := &Table{userOf: func(context.Context) access.User { return user }}
	name := api.RequestsLock("db")
	_, acquireErr := table.AcquireLock(t.Context(), name, api.LockRequest{})
	for _, err := range []error{acquireErr, table.HoldLock(t.Context(), name, api.LockRequest{}, nil)} {
		if p, ok := errors.AsType[*api.Problem](err); !ok || p.Kind() != api.KindNotAllowed {
			t.Errorf("AcquireLock or HoldLock by a non-operator = %v, want KindNotAllowed", err)
		}
	}
	if err := table.Authorize(t.Context(), api.RosterLock("db")); err != nil {
		t.Errorf("Authorize(api.RosterLock) for a non-operator = %v, want nil", err)
	}
	user.IsOperator = true
	if err := table.Authorize(t.Context(), name); err != nil {
		t.Errorf("Authorize of an operator = %v, want nil", err)
	}
}
