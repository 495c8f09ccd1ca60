package api

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"sync"

	"github.com/peerhq/peer/internal/base/naming"
	"github.com/peerhq/peer/internal/base/secret"
)

// Credentials contains the paths of the files with a client's credentials. The zero
// value suits an agent on this host without a token.
type Credentials struct {
	TokenFile string // the agent's token
	CAFile    string // CA of the agent's certificate; default: the system's CAs
	CertFile  string // client certificate, if the agent requires one
	KeyFile   string // private key of the client certificate
}

// The environment variables with these paths. An agent reads the first one too, as its
// setting http.token_file.
const (
	EnvTokenFile = "PEER_HTTP_TOKEN_FILE"
	EnvCAFile    = "PEER_HTTP_CA_FILE"
	EnvCertFile  = "PEER_HTTP_CERT_FILE"
	EnvKeyFile   = "PEER_HTTP_KEY_FILE"
)

// CredentialsOf returns the credentials that environment variables name. getenv is usually
// os.Getenv.
func CredentialsOf(getenv func(string) string) Credentials {
	return Credentials{TokenFile: getenv(EnvTokenFile), CAFile: getenv(EnvCAFile), CertFile: getenv(EnvCertFile), KeyFile: getenv(EnvKeyFile)}
}

// Options reads the files and returns the options for NewClient. When the agent refuses the
// token, that request fails, and the client reads the token file again for the next
// request.
func (c Credentials) Options() ([]Option, error) {
	var opts []Option
	if c.TokenFile != "" {
		token, err := secret.Token(c.TokenFile)
		if err != nil {
			return nil, fmt.Errorf("read the agent's token: %w", err)
		}
		source, _ := os.Stat(c.TokenFile) // nil after an error
		opts = append(opts, func(o *options) {
			o.token = token
			o.file = c.TokenFile
			o.source = source
			o.spare = false
		})
	}
	if c.CAFile == "" && c.CertFile == "" && c.KeyFile == "" {
		return opts, nil
	}
	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		pem, err := secret.ReadPEM(c.CAFile)
		if err != nil {
			return nil, fmt.Errorf("read the CA of the agent's certificate: %w", err)
		}
		conf.RootCAs = x509.NewCertPool()
		if !conf.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("read the CA of the agent's certificate: %s has no certificate in PEM", c.CAFile)
		}
	}
	if (c.CertFile == "") != (c.KeyFile == "") {
		return nil, fmt.Errorf("read the client's certificate: it needs %s; set both (%s, %s)",
			naming.Choose("Credentials.CertFile and KeyFile", "a certificate file and a key file"), EnvCertFile, EnvKeyFile)
	}
	if c.CertFile != "" {
		cert, err := secret.LoadKeyPair(c.CertFile, c.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("read the client's certificate: %w", err)
		}
		conf.Certificates = []tls.Certificate{cert}
	}
	return append(opts, WithTLS(conf)), nil
}

// A token is the bearer token of a client.
type token struct {
	file string // empty if it is not from a file

	mu   sync.Mutex
	text string
}

func (t *token) get() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text
}

// reread reloads the token from its file, and keeps the old one if that fails. It skips
// files that are not regular, because a pipe can be read only once.
func (t *token) reread() {
	if fi, err := os.Stat(t.file); err != nil || !fi.Mode().IsRegular() {
		return
	}
	if text, err := secret.Token(t.file); err == nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.text = text
	}
}
