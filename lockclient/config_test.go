package lockclient_test

import (
	"context"
	"crypto/tls"
	"net"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
)

func TestIgnoredFieldsAreLogged(t *testing.T) {
	for want, cfg := range map[string]lockclient.Config{
		"":                            {URL: "rediss://:secret@127.0.0.1", TLS: &tls.Config{}, Username: "u"},
		"without rediss://":           {URL: "redis://127.0.0.1", TLS: &tls.Config{}},
		"beside Config.TLS":           {URL: "rediss://127.0.0.1", TLS: &tls.Config{}, CAFile: "ca.pem"},
		"without Config.PasswordFile": {URL: "redis://127.0.0.1", Username: "u"},
	} {
		cfg.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
		got := testenv.DefaultLog(func() {
			c, err := lockclient.Start(cfg)
			if err != nil {
				t.Fatal(err)
			}
			c.Close()
		})
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("logged %q, want %q", got, want)
		}
	}
}
