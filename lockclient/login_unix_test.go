//go:build unix

package lockclient_test

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// Opening the pipe a second time would block for good, because its writer has gone.
func TestCheckLoginReusesThePasswordFromAPipe(t *testing.T) {
	t.Parallel()
	network := memnet.New(1, memnet.Link{})
	redis := testredis.StartSimulated(t, network.Host("10.0.0.1"))
	redis.Mini().RequireAuth("right")
	for password, want := range map[string]lockclient.Cause{"right": "", "wrong": lockclient.CausePassword} {
		pipe := filepath.Join(t.TempDir(), "password")
		if err := syscall.Mkfifo(pipe, 0o600); err != nil {
			t.Fatal(err)
		}
		go func() { _ = os.WriteFile(pipe, []byte(password), 0o600) }()
		client, err := lockclient.Start(lockclient.Config{URL: "redis://" + redis.Addr(), PasswordFile: pipe, Dial: network.Host("10.0.0.2").DialContext})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()

		err = client.CheckLogin(t.Context())

		refusal, isRefused := errors.AsType[*lockclient.UnavailableError](err)
		if want == "" && err != nil || want != "" && (!isRefused || refusal.Cause != want) {
			t.Errorf("with the %s password, CheckLogin = %v, want the cause %q", password, err, want)
		}
	}
}
