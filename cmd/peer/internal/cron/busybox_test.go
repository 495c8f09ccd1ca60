//go:build unix

package cron

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func TestOnlyBusyBoxCrondAmongTheAncestorsCounts(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(t.TempDir())
	for _, dir := range []string{"alpine", "image", "cronie"} {
		must(os.Mkdir(dir, 0o700))
	}
	for _, program := range []string{"busybox", "image/busybox", "cronie/crond", "cronie/busybox"} {
		must(os.WriteFile(program, nil, 0o700))
	}
	must(os.Symlink("../busybox", "alpine/crond"))
	must(os.Link("image/busybox", "image/crond"))
	for ancestors, want := range map[string]bool{
		"init, alpine/crond -f, sh -c x":   true,
		"image/crond -f":                   true,
		"init, /bin/busybox crond, sh":     true,
		"init, cronie/crond -n, sh":        false,
		"init, /usr/sbin/cron -f, sh -c x": false,
		"/bin/busybox init, busybox sh":    false,
		"init, sh -c crond":                false,
	} {
		proc := t.TempDir()
		lines := strings.Split(ancestors, ", ")
		for parent, line := range lines {
			dir := filepath.Join(proc, strconv.Itoa(parent+1))
			must(os.Mkdir(dir, 0o700))
			must(os.WriteFile(dir+"/status", fmt.Appendf(nil, "Name:\tx\nPPid:\t%d\nUid:\t0\n", parent), 0o600))
			must(os.WriteFile(dir+"/cmdline", []byte(strings.ReplaceAll(line+" ", " ", "\x00")), 0o600))
		}
		if got := isUnderBusyBoxCrond(proc, strconv.Itoa(len(lines))); got != want {
			t.Errorf("with the ancestors %q, isUnderBusyBoxCrond = %v, want %v", ancestors, got, want)
		}
	}
}
