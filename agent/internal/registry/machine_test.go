package registry

import (
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestMachineFingerprintIsStableAndDiffersBetweenMachines(t *testing.T) {
	of := func(id, card, bridge, dir string) string {
		return fingerprint(fstest.MapFS{
			"etc/machine-id":             {Data: []byte(id)},
			"sys/class/net/lo/address":   {Data: []byte("00:00:00:00:00:00\n")},
			"sys/class/net/eth0/address": {Data: []byte(card)},
			"sys/class/net/eth0/device":  {},
			"sys/class/net/br0/address":  {Data: []byte(bridge)},
		}, dir)
	}
	host := of("1", "aa", "bb", "/data")
	if host == "" || of("1", "aa", "cc", "/data") != host {
		t.Error("the fingerprint is empty or changes with a bridge's address, want it stable")
	}
	for name, other := range map[string]string{
		"an image with its machine-id": of("1", "cc", "bb", "/data"),
		"another machine-id":           of("2", "aa", "bb", "/data"),
		"a second agent":               of("1", "aa", "bb", "/copy"),
	} {
		if other == host {
			t.Errorf("%s has the host's fingerprint, want a different one", name)
		}
	}
	if of("1", "", "bb", "/data") == of("1", "", "cc", "/data") {
		t.Error("two containers have the same fingerprint, want different ones")
	}
	if of("", "", "bb", "/data") != "" || of("1", "", "", "/data") != "" {
		t.Error("the fingerprint is not empty although the machine ID or every interface is missing")
	}
}

func TestStoredServicesAreRestoredOnRenamedHostButNotOnClone(t *testing.T) {
	type boot struct {
		node, machine string
		want          string // the service that is restored
		register      string
	}
	for name, boots := range map[string][]boot{
		"renamed":                        {{"a", "m", "", "web"}, {"b", "m", "web", ""}, {"b", "", "web", ""}, {"a", "m", "web", ""}},
		"a clone":                        {{"a", "m", "", "web"}, {"b", "n", "", ""}, {"b", "n", "", "db"}, {"c", "n", "db", ""}},
		"a clone with the old name once": {{"a", "m", "", "web"}, {"a", "n", "web", ""}, {"b", "n", "", ""}},
		"a file of v0.3.0":               {{"a", "", "", "web"}, {"a", "m", "web", ""}, {"b", "m", "web", ""}},
		"no evidence":                    {{"a", "", "", "web"}, {"b", "", "", ""}, {"a", "", "web", ""}},
		"no evidence, and a change":      {{"a", "", "", "web"}, {"b", "", "", "db"}, {"a", "", "web", ""}, {"b", "", "db", ""}},
	} {
		disk := newDisk()
		for i, b := range boots {
			r := Open(Config{Node: b.node, machineFingerprint: b.machine, DataDir: "/data", FS: disk, Dial: refuseDial, Logger: hclog.NewNullLogger()})
			var got []string
			for _, s := range r.Services() {
				got = append(got, s.Name)
			}
			if strings.Join(got, " ") != b.want {
				t.Errorf("%s, boot %d: restored services = %q, want %q", name, i, got, b.want)
			}
			if b.register != "" {
				mustRegister(t, r, ttlService(b.register, time.Minute))
			}
			if err := r.flush(); err != nil {
				t.Error(err)
			}
			r.Close()
		}
	}
}

// Without both fingerprints, a host with a new name may have lost its own services.
func TestOnlyAKnownCloneReportsItsServicesAsCopied(t *testing.T) {
	for _, tt := range []struct{ before, after, want string }{
		{"m", "n", "services_copied"},
		{"m", "", "services_damaged"},
		{"", "n", "services_damaged"},
	} {
		cfg := Config{Node: "a", machineFingerprint: tt.before, DataDir: "/data", FS: newDisk(), Dial: refuseDial, Logger: hclog.NewNullLogger()}
		r := Open(cfg)
		mustRegister(t, r, ttlService("web", time.Minute))
		r.Close()
		cfg.Node = "b"
		cfg.machineFingerprint = tt.after
		r = Open(cfg)
		if got := r.Warnings(); len(got) != 1 || got[0].Code != tt.want {
			t.Errorf("from machine %q to %q: warnings = %v, want only %s", tt.before, tt.after, got, tt.want)
		}
		r.Close()
	}
}

// A host that was renamed after its network cards changed looks like a clone.
func TestNoteAboutCopiedServicesSaysHowToGetThemBack(t *testing.T) {
	cfg := Config{Node: "db-old", machineFingerprint: "m", DataDir: "/data", FS: newDisk(), Dial: refuseDial, Logger: hclog.NewNullLogger()}
	r := Open(cfg)
	mustRegister(t, r, ttlService("web", time.Minute))
	r.Close()

	cfg.Node = "db-new"
	cfg.machineFingerprint = "n"
	r = Open(cfg)
	const want = `no other host is called db-old, set "name: db-old"`
	if got := r.Warnings(); len(got) != 1 || !strings.Contains(got[0].Fix, want) {
		t.Errorf("warnings = %v, want one whose fix contains %q", got, want)
	}
	r.Close()

	cfg.Node = "db-old"
	r = Open(cfg)
	defer r.Close()
	if _, ok := r.Service("web"); !ok {
		t.Error("web is missing after the host got its old name back, want it restored")
	}
}
