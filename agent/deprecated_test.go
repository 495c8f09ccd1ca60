package agent_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/testcluster/testenv"
	"github.com/peerhq/peer/testcluster/testredis"
)

// wantKind fails the test unless err is a Problem of the given kind. If kind is empty, err must be
// nil.
func wantKind(t *testing.T, what string, err error, kind api.Kind) {
	t.Helper()
	p, ok := errors.AsType[*api.Problem](err)
	wrongKind := err != nil && (!ok || p.Kind() != kind)
	if (err == nil) != (kind == "") || wrongKind {
		t.Fatalf("%s: error = %v, want an *api.Problem of kind %q (empty means no error)", what, err, kind)
	}
}

func TestDeprecatedConfigAPIStillWorks(t *testing.T) {
	if d := agent.DefaultConfig(); d.HTTP.Addr != agent.DefaultHTTPAddr || d.Mode != agent.ModeAgent || agent.ModeDev != agent.Mode("dev") {
		t.Errorf("default address and mode = %s, %s; want DefaultHTTPAddr and ModeAgent", d.HTTP.Addr, d.Mode)
	}
	t.Setenv("PEER_CLUSTER", "ignored")
	dir := t.TempDir()
	file := filepath.Join(dir, "peer.yaml")
	if err := errors.Join(
		os.WriteFile(file, []byte("name: a\njoin: [b]\n"), 0o600),
		os.Mkdir(filepath.Join(dir, "conf.d"), 0o700),
		os.WriteFile(filepath.Join(dir, "conf.d", "more.yml"), []byte("name: z\njoin: [c]\n"), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	if got, err := agent.ReadConfigFile(file); err != nil || !reflect.DeepEqual(got, agent.Config{Name: "z", Join: []string{"b", "c"}}) {
		t.Errorf("ReadConfigFile = %+v, %v; want name z and join [b c]", got, err)
	}
	for _, path := range []string{"", file + ".missing"} {
		if _, err := agent.ReadConfigFile(path); err == nil {
			t.Errorf("ReadConfigFile(%q) succeeded, want an error", path)
		}
	}
}

func TestDeprecatedMemberMethodsStillWork(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	keyed := func(name string) *agent.Agent {
		file := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(file, []byte("MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return start(t, func(c *agent.Config) {
			c.Name = name
			c.EncryptFile = file
		})
	}
	a := keyed("a")
	b := keyed("b")
	if a.Name() != "a" || a.Live() != nil {
		t.Errorf(`Name() = %q, Live() = %v; want the name "a" and no error`, a.Name(), a.Live())
	}

	rotated, err := a.ChangeKeyring(ctx, api.KeyringRequest{Op: api.KeyringInstall, Key: "ZmVkY2JhOTg3NjU0MzIxMGZlZGNiYTk4NzY1NDMyMTA="})
	wantKind(t, "install a key", err, "")
	if ring, err := a.Keyring(ctx); err != nil || len(ring.Keys) != 2 || ring.Keys[1].Fingerprint != rotated.Fingerprint {
		t.Errorf("the keyring is %+v, %v, want %s as its second key", ring, err, rotated.Fingerprint)
	}

	index := a.Members().Index
	if r := a.Join(ctx, []string{b.GossipAddr()}); len(r.Joined) != 1 {
		t.Fatalf("Join = %+v, want 1 address joined", r)
	}
	if err := a.MembersChanged(ctx, index); err != nil || a.Members().Index <= index {
		t.Errorf("MembersChanged(%d) after the join = %v, want nil and a higher index", index, err)
	}
	var since uint64
	testenv.Eventually(t, "Events returns an event about b", func() bool {
		events, err := a.Events(ctx, since)
		if err != nil || events[0].Seq != since+1 {
			t.Fatalf("Events(%d) = %+v, %v; want the next sequence number first", since, events, err)
		}
		since = events[len(events)-1].Seq
		return slices.ContainsFunc(events, func(e api.Event) bool { return e.Member != nil && e.Member.Name == "b" })
	})

	wantKind(t, "forget a live member", a.Forget("b"), api.KindLiving)
	wantKind(t, "leave", b.Leave(), "")
	<-b.Done()
	testenv.Eventually(t, "b is forgotten", func() bool { return a.Forget("b") == nil })
	wantKind(t, "forget it again", a.Forget("b"), api.KindNoMember)

	wantKind(t, "stop", a.Stop(ctx), "")
	if _, err := a.Events(ctx, a.Status(ctx).Events.Seq); !errors.Is(err, context.Canceled) {
		t.Errorf("events of a stopped agent: %v, want context.Canceled", err)
	}
}

func TestDeprecatedServiceMethodsStillWork(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	a := start(t, nil)
	index := a.ServiceIndex("web")
	wantKind(t, "register", a.Register(ctx, "web", api.Registration{Port: 80, Check: &api.ServiceCheck{TTLMS: 3_600_000}}), "")
	if err := a.ServicesChanged(ctx, "web", index); err != nil || a.ServiceIndex("web") == index {
		t.Errorf("ServicesChanged(%d) after Register = %v, want nil and a new index", index, err)
	}
	for _, step := range []struct {
		name     string
		do       func() error
		kind     api.Kind
		selected bool
	}{
		{"pass", func() error { return a.Pass(ctx, "web", api.PassRequest{}) }, "", true},
		{"report", func() error { return a.Report(api.NextReport{Name: "a", Service: "web", OK: true}) }, "", true},
		{"report of nobody", func() error { return a.Report(api.NextReport{Name: "nobody"}) }, api.KindNoMember, true},
		{"drain", func() error { return a.Drain(ctx, "web", true) }, "", false},
		{"undrain", func() error { return a.Drain(ctx, "web", false) }, "", true},
		{"drain without a name", func() error { return a.Drain(ctx, "", true) }, api.KindNoService, true},
		{"deregister", func() error { return a.Deregister(ctx, "web") }, "", false},
	} {
		wantKind(t, step.name, step.do(), step.kind)
		if next, err := a.Next(api.NextQuery{Service: "web"}); (err == nil) != step.selected {
			t.Errorf("Next after %s = %+v, %v; want (err == nil) = %v", step.name, next, err, step.selected)
		}
	}

	// Services cannot return an error, so it must work before the agent has joined.
	lone := start(t, func(c *agent.Config) {
		gone := start(t, nil)
		wantKind(t, "stop", gone.Stop(ctx), "")
		c.Name = "lone"
		c.Join = []string{gone.GossipAddr()}
		c.Services = []agent.ServiceConfig{{Name: "db", Port: 5432}}
	})
	if got := lone.Services().Services; len(got) != 1 || got[0].Name != "db" {
		t.Errorf(`Services before the join = %+v, want only the service "db"`, got)
	}
}

func TestDeprecatedLockMethodsStillWork(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	_, err := start(t, nil).Locks(ctx)
	wantKind(t, "without Redis", err, api.KindNoRedis)

	redis := testredis.Start(t)
	a := start(t, func(c *agent.Config) { c.Redis.URL = "redis://" + redis.Addr() })
	lease, err := a.AcquireLock(ctx, "x", api.LockRequest{})
	wantKind(t, "acquire", err, "")
	if renewed, err := a.RenewLock(ctx, "x", lease.Lease); err != nil || renewed.Fence != lease.Fence {
		t.Errorf("RenewLock = %+v, %v; want the lease's fence", renewed, err)
	}
	if l, err := a.Lock(ctx, "x"); err != nil || l.Fence != lease.Fence {
		t.Errorf("Lock = %+v, %v; want the lease's fence", l, err)
	}

	events := make(chan api.HoldEvent, 100)
	ended := make(chan error)
	go func() {
		ended <- a.HoldLock(ctx, "y", api.LockRequest{}, func(e api.HoldEvent) error { events <- e; return nil })
	}()
	held := <-events
	if all, err := a.Locks(ctx); err != nil || len(all.Locks) != 2 {
		t.Errorf(`Locks = %+v, %v; want the locks "x" and "y"`, all, err)
	}
	testenv.Eventually(t, "the agent subscribes to Redis", func() bool { return redis.Listeners() == 1 })
	if r, err := a.ForceReleaseLock(ctx, "y"); err != nil || r.Fence != held.Fence {
		t.Errorf("ForceReleaseLock = %+v, %v; want fence %d", r, err, held.Fence)
	}
	wantKind(t, "hold", <-ended, "")

	_, err = a.ReleaseLock(ctx, "x", lease.Lease)
	wantKind(t, "release", err, "")
	_, err = a.Lock(ctx, "x")
	wantKind(t, "a free lock", err, api.KindNoLock)
}

func TestHoldLockReleasesTheLockIfItsCallbackPanics(t *testing.T) {
	t.Parallel()
	a := start(t, func(c *agent.Config) { c.Redis.URL = "redis://" + testredis.StartEmbedded(t).Addr() })
	func() {
		defer func() { _ = recover() }()
		err := a.HoldLock(t.Context(), "demo", api.LockRequest{}, func(api.HoldEvent) error { panic("bug") })
		t.Errorf("HoldLock = %v, want a panic", err)
	}()
	if l, err := tcpClient(t, a).Lock(t.Context(), "demo"); l.Holder != nil {
		t.Errorf("Lock = %+v, %v; want no holder", l, err)
	}
}
