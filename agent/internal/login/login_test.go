package login_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/internal/login"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

func TestRefusedLoginIsReportedWithinAMinuteButAnOutageIsNot(t *testing.T) {
	file := filepath.Join(t.TempDir(), "redis.key")
	testenv.Bubble(t, func(t *testing.T) {
		store := func(password string) {
			if err := os.WriteFile(file, []byte(password), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		network := memnet.New(1, memnet.Link{Latency: time.Millisecond})
		redis := testredis.StartSimulated(t, network.Host("10.0.0.1"))
		redis.Mini().RequireAuth("new")
		store("new")
		client, err := lockclient.Start(lockclient.Config{URL: "redis://" + redis.Addr(), PasswordFile: file, Dial: network.Host("10.0.0.2").DialContext})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		checker := login.Start(client)
		defer checker.Close()
		for _, step := range []struct {
			name     string
			change   func()
			wantCode string
		}{
			{"the password is right", func() {}, ""},
			{"the file has an old password", func() { store("old") }, "redis_password"},
			{"the file is corrected", func() { store("new") }, ""},
			{"the file is gone, and its last password is right", func() { _ = os.Remove(file) }, ""},
			{"the file is gone, and its last password is old", func() { store("old"); time.Sleep(time.Minute); _ = os.Remove(file) }, "redis_password"},
			{"the file is back, and Redis is down", func() { store("new"); redis.Cut() }, ""},
		} {
			step.change()
			time.Sleep(time.Minute)
			if w, _ := checker.Refusal(); w.Code != step.wantCode {
				t.Errorf("when %s, the warning is %+v, want the code %q", step.name, w, step.wantCode)
			}
		}
	})
}
