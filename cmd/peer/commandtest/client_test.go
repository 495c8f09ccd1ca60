//go:build linux

package commandtest

import (
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locate"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

func putFile(t testing.TB, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// putCert writes a certificate of a private CA, and its key.
func putCert(t testing.TB, dir string) (cert, key string) {
	t.Helper()
	s := httptest.NewTLSServer(http.NotFoundHandler())
	defer s.Close()
	c := s.TLS.Certificates[0]
	der, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return putFile(t, dir, "tls.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]}))),
		putFile(t, dir, "tls.key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
}

// HEALTHCHECK and ExecReload run with the agent's environment, so `peer health` must work with the
// agent's TLS variables set.
func TestHealthWorksWithTheAgentsTLSVariables(t *testing.T) {
	cert, key := putCert(t, t.TempDir())
	a := startAgent(t, "a", func(c *agent.Config) {
		c.HTTP.TLS.CertFile = cert
		c.HTTP.TLS.KeyFile = key
	})
	env := []string{"PEER_HTTP_ADDR=" + a.HTTPAddr(), "PEER_HTTP_SOCKET=" + a.Socket(), "PEER_HTTP_TLS_CERT_FILE=" + cert, "PEER_HTTP_TLS_KEY_FILE=" + key}
	if code, out, said := runInProcess(t, env, "health"); code != 0 {
		t.Errorf("peer health: exit status %d, want 0: %s%s", code, out, said)
	}
	for _, addr := range []string{"db2:7980", "192.0.2.200:7980"} { // remote hosts must not use the local socket
		l := &locate.Locator{Environ: append(env, "PEER_HTTP_ADDR="+addr)}
		c, err := l.Client()
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Addr(); got != "https://"+addr {
			t.Errorf("%s: Addr() = %s, want the address with https://", addr, got)
		}
	}
}

func TestReloadWorksWithATokenFileVariable(t *testing.T) {
	dir := t.TempDir()
	token := putFile(t, dir, "token", "old-old-old-old-old-old-old-old-old\n")
	a := startAgent(t, "a", func(c *agent.Config) {
		c.HTTP.TokenFile = token
		same := *c
		c.Reload = func() (agent.Config, error) { return same, nil }
	})
	putFile(t, dir, "token", "new-new-new-new-new-new-new-new-new\n")
	if code, out, said := runInProcess(t, []string{"PEER_HTTP_ADDR=" + a.HTTPAddr(), "PEER_HTTP_SOCKET=" + a.Socket(), "PEER_HTTP_TOKEN_FILE=" + token}, "reload"); code != 0 {
		t.Errorf("peer reload: exit status %d, want 0: %s%s", code, out, said)
	}
}

// If HOST is unset, `peer drain --addr "$HOST"` is a usage error and does not drain the local host.
func TestEmptyAddrIsAUsageError(t *testing.T) {
	a := startAgent(t, "a", nil)
	code, out, _ := runInProcess(t, []string{"PEER_HTTP_SOCKET=" + a.Socket()}, "drain", "--addr", "")
	if code != exit.Usage {
		t.Errorf("peer drain with an empty --addr: exit status %d, want 64: %s", code, out)
	}
}

func TestRepeatedTagKeyIsAUsageError(t *testing.T) {
	if code, _, said := runInProcess(t, nil, "event", "--addr", freeAddr(), "--tag", "role=web", "--tag", "role=db", "x"); code != exit.Usage {
		t.Errorf("peer event: exit status %d, want 64: %s", code, said)
	}
}

// Settings that are piped to stdin still apply when a command loads its configuration twice.
func TestWatchLockReadsSettingsFromAPipe(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	a := startAgent(t, "a", nil) // this agent has no Redis configured
	p := peerLock(t, nil)
	p.Args = []string{"peer", "watch", "--config", "-", "--once", "--lock", "x", "web", "--", "true"}
	p.Env = append(p.Env, "PEER_HTTP_ADDR=")
	p.Stdin = strings.NewReader("http: {socket: " + a.Socket() + "}\nredis: {url: \"redis://" + r.Addr() + "\"}\n")
	if code := p.run(); code != 0 {
		t.Errorf("peer watch: exit status %d, want 0: %s", code, &p.errOut)
	}
}

func TestDoctorReadsATokenFromAPipe(t *testing.T) {
	t.Parallel()
	a := startAgent(t, "a", nil)
	p := peerLock(t, nil)
	p.Args = []string{"peer", "doctor", "--addr", a.HTTPAddr(), "--token-file", "-"}
	p.Stdin = strings.NewReader("token-token-token-token-token-token\n")
	if code := p.run(); strings.Contains(p.errOut.String(), "is empty") {
		t.Errorf("peer doctor saw an empty token (exit status %d): %s", code, &p.errOut)
	}
}

// Every output format of a command has the same rows.
func TestRTTTemplateListsOnlyOtherMembers(t *testing.T) {
	t.Parallel()
	a := startAgent(t, "a", nil)
	startAgent(t, "b", func(c *agent.Config) { c.Join = []string{a.GossipAddr()} })
	testenv.Eventually(t, "b has joined", func() bool {
		_, out, _ := runInProcess(t, nil, "rtt", "--addr", a.HTTPAddr(), "-o", "name")
		return out == "b\n"
	})
	if _, out, _ := runInProcess(t, nil, "rtt", "--addr", a.HTTPAddr(), "-o", "template={{.name}}"); out != "b\n" {
		t.Errorf("peer rtt printed %q, want only the other member, \"b\"", out)
	}
}

func TestHealthDoesNotPrintLiveWithoutAnAgent(t *testing.T) {
	if _, out, _ := runInProcess(t, nil, "health", "--addr", freeAddr(), "-o", "name"); strings.TrimSpace(out) == "live" {
		t.Errorf("peer health printed %q without an agent, want another state", out)
	}
}
