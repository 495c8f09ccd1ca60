package locktest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
)

// WriteCertificate writes a self-signed certificate for 127.0.0.1 to dir.
func WriteCertificate(t *testing.T, dir string) *x509.CertPool {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "redis"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for name, block := range map[string]*pem.Block{
		"cert.pem": {Type: "CERTIFICATE", Bytes: der},
		"key.pem":  {Type: "PRIVATE KEY", Bytes: secret},
	} {
		if err := os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(cert)
	return pool
}

// SecurityPage returns the page of the manual that lists the rights.
func SecurityPage(t *testing.T) string {
	t.Helper()
	return string(Must[[]byte](t)(os.ReadFile(filepath.Join(testenv.ModuleRoot(), "cmd/peer/manual/security.md"))))
}

// MinimalRights returns the ACL rule that the manual lists.
func MinimalRights(t *testing.T) []any {
	t.Helper()
	_, rule, ok := strings.Cut(SecurityPage(t), "\n    ACL SETUSER ")
	if !ok {
		t.Fatal("the manual has no ACL SETUSER")
	}
	rule, _, _ = strings.Cut(rule, "\n\n")
	return append([]any{"ACL", "SETUSER"}, Words(strings.Fields(rule))...)
}

// WithLimitedUser creates a user with the given rights on servers, and makes a client use it.
func WithLimitedUser(t *testing.T, rights []any, servers ...*Server) func(*lockclient.Config) {
	t.Helper()
	for _, s := range servers {
		if !s.Since("6.2") {
			rights = slices.DeleteFunc(slices.Clone(rights), func(w any) bool { return w == "resetchannels" || strings.HasPrefix(fmt.Sprint(w), "&") })
		}
		s.Do(rights...)
	}
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("\ufeffSECRET\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return func(cfg *lockclient.Config) {
		cfg.Username = "peer"
		cfg.PasswordFile = file
	}
}
