package registry

import (
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

// While the disk is full, one application stops for good and two others restart together.
func TestDeregistrationTakesEffectWithoutTheDisk(t *testing.T) {
	disk := newDisk()
	r := openRegistry(t, disk)
	register := func(name, version string) error {
		return r.Register(t.Context(), name, api.Registration{Port: 80, Tags: []string{version}})
	}
	expect := func(when string, r *Registry, want string) {
		t.Helper()
		var services []string
		for _, s := range r.Services() {
			services = append(services, s.Name+"/"+s.Tags[0])
		}
		if got := strings.Join(services, " "); got != want {
			t.Errorf("services %s = %q, want %q", when, got, want)
		}
	}
	for _, name := range []string{"bystander", "gone", "same", "upgraded"} {
		expectResult(t, register(name, "1"), "<nil>")
	}

	disk.fail(syscall.ENOSPC)
	for _, name := range []string{"gone", "same", "upgraded"} {
		expectResult(t, r.Deregister(t.Context(), name), "<nil>")
	}
	expectResult(t, register("same", "1"), "<nil>")
	expectResult(t, register("upgraded", "2"), "<nil>")
	expectResult(t, register("new", "1"), "no space")
	expectResult(t, register("bystander", "2"), "no space")
	expect("on a full disk", r, "bystander/1 same/1 upgraded/2")
	expect("after an early restart", openRegistry(t, disk), "bystander/1 gone/1 same/1 upgraded/1")

	disk.fail(nil)
	expectResult(t, r.flush(), "<nil>")
	expect("after the repair and a restart", openRegistry(t, disk), "bystander/1 same/1 upgraded/2")
	disk.fail(syscall.ENOSPC)
	expectResult(t, register("gone", "1"), "no space")
}
