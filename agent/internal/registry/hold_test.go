package registry

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
)

var errStillHeld = errors.New("still held")

// startHold holds web in the background. The returned function reports the result of Hold, or
// errStillHeld.
func startHold(ctx context.Context, r *Registry, reg api.Registration) func() error {
	result := make(chan error, 1)
	go func() { result <- r.Hold(ctx, "web", reg, func(string, string) error { return nil }) }()
	return func() error {
		synctest.Wait()
		select {
		case err := <-result:
			return err
		default:
			return errStillHeld
		}
	}
}

func expectResult(t *testing.T, err error, want string) {
	t.Helper()
	got := fmt.Sprint(err)
	if p, ok := errors.AsType[*api.Problem](err); ok {
		got = p.Detail + "; " + p.Fix
	}
	if !strings.Contains(got, want) {
		t.Errorf("error text of the registry call = %q, want it to contain %q", got, want)
	}
}

func TestAnnouncedInstanceConflictsWithOtherRegistrations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := openRegistry(t, newDisk())
		ctx := t.Context()
		reg := api.Registration{ID: "w", Port: 80}
		expectResult(t, startHold(ctx, r, api.Registration{})(), "no port")

		process, crash := context.WithCancel(ctx)
		hold := startHold(process, r, reg)
		expectResult(t, hold(), "still held")
		expectResult(t, r.Register(ctx, "web", reg), "another id, or stop that process")
		expectResult(t, r.Deregister(ctx, "web"), "peer drain --service w")
		if err := r.Deregister(ctx, "web"); !strings.HasPrefix(err.Error(), "the instance is in use") {
			t.Errorf("Deregister of an instance announced by a running process = %v, want an error title that says it is in use", err)
		}
		crash()
		expectResult(t, hold(), "<nil>")
		expectResult(t, r.Register(ctx, "web", reg), "<nil>")
		expectResult(t, startHold(ctx, r, reg)(), "peer services deregister w")
		expectResult(t, r.Deregister(ctx, "web"), "<nil>")

		hold = startHold(ctx, r, reg)
		expectResult(t, hold(), "still held")
		expectResult(t, r.Configure(nil, nil), "<nil>")
		expectResult(t, r.Configure(nil, []Service{FromAPI("db", reg)}), "a running process holds the id")
		expectResult(t, hold(), "still held")
		expectResult(t, r.Configure(nil, []Service{FromAPI("web", reg)}), "<nil>")
		expectResult(t, hold(), "<nil>")
		expectResult(t, startHold(ctx, r, reg)(), "remove the configured one")
	})
}

func TestAnnouncingAnInstanceEnforcesOwnershipAndQuotas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newDisk()
		disk.fail(syscall.ENOSPC) // a hold does not need the disk
		r := openRegistry(t, disk)
		owner := access.WithCaller(t.Context(), access.Caller{HasUID: true, UID: 54321, Level: access.Use})
		other := access.WithCaller(t.Context(), access.Caller{HasUID: true, UID: 54322, Level: access.Use})
		expectResult(t, startHold(owner, r, api.Registration{Port: 80})(), "still held")
		expectResult(t, startHold(other, r, api.Registration{Port: 80})(), "belongs to user")
		err := errStillHeld
		for port := uint16(81); err == errStillHeld; port++ {
			err = startHold(owner, r, api.Registration{Port: port, Tags: []string{strings.Repeat("x", 250)}})()
		}
		expectResult(t, err, "have used up their quota")
	})
}

// A crashed process keeps its service's name reserved. Another user is told how to free the name,
// but only once none of the owner's processes is running.
func TestAbandonedInstanceKeepsItsNameReserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := openRegistry(t, newDisk())
		owner := access.WithCaller(t.Context(), access.Caller{HasUID: true, UID: 54321, Level: access.Use})
		other := access.WithCaller(t.Context(), access.Caller{HasUID: true, UID: 54322, Level: access.Use})
		var crashes []context.CancelFunc
		for _, port := range []uint16{80, 81} {
			process, crash := context.WithCancel(owner)
			crashes = append(crashes, crash)
			expectResult(t, startHold(process, r, api.Registration{Port: port})(), "still held")
		}
		announce := func() error { return startHold(other, r, api.Registration{Port: 80})() }
		for _, crash := range crashes {
			expectResult(t, announce(), "is not an operator")
			crash()
			synctest.Wait()
		}
		for _, id := range []string{"web-80", "web-81"} {
			expectResult(t, announce(), "`peer services deregister "+id+"`")
			expectResult(t, r.Deregister(owner, id), "<nil>")
		}
		expectResult(t, announce(), "still held")
	})
}
