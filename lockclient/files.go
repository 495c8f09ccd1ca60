package lockclient

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"

	"github.com/peerhq/peer/internal/secret"
)

// contents are the contents of the files in a Config. They are read only once, because a
// file may be a pipe, and because a Handle takes them to another process; but see newest.
type contents struct {
	read     bool
	Password *string `json:"password,omitempty"` // nil if there is no file
	CA       []byte  `json:"ca,omitempty"`       // PEM, as the next two
	Cert     []byte  `json:"cert,omitempty"`
	Key      []byte  `json:"key,omitempty"`
}

// readTLS adds the certificates in c's files to t, which is nil without TLS.
func (c Config) readTLS(t *tls.Config) error {
	switch f := c.files; {
	case f.read:
	case c.CAFile == "" && c.CertFile == "" && c.KeyFile == "":
		return nil
	case t == nil:
		return errors.New("files for redis tls are given, but the url does not ask for it: write rediss:// in it")
	case (c.CertFile == "") != (c.KeyFile == ""):
		return errors.New("redis tls: a certificate and its key go together")
	default:
		if err := f.readTLS(c); err != nil {
			return err
		}
	}
	return c.files.completeTLS(t, c.CAFile)
}

func (f *contents) readTLS(c Config) (err error) {
	if c.CAFile != "" {
		if f.CA, err = os.ReadFile(c.CAFile); err != nil {
			return fmt.Errorf("read redis certificate authorities: %w", err)
		}
	}
	if c.CertFile == "" {
		return nil
	}
	if f.Cert, err = os.ReadFile(c.CertFile); err != nil {
		return fmt.Errorf("read redis certificate: %w", err)
	}
	if f.Key, err = secret.Read(c.KeyFile); err != nil {
		return fmt.Errorf("read redis key: %w", err)
	}
	return nil
}

func (f *contents) completeTLS(t *tls.Config, caFile string) error {
	if f.CA != nil {
		t.RootCAs = x509.NewCertPool()
		if !t.RootCAs.AppendCertsFromPEM(f.CA) {
			return fmt.Errorf("read redis certificate authorities: %s has no certificate in PEM", caFile)
		}
	}
	if f.Cert != nil {
		cert, err := tls.X509KeyPair(f.Cert, f.Key)
		if err != nil {
			return fmt.Errorf("read redis certificate: %w", err)
		}
		t.Certificates = []tls.Certificate{cert}
	}
	return nil
}

// readPassword reads the password from file, unless file is "" or was read before.
func (f *contents) readPassword(file string) error {
	if f.read || file == "" {
		return nil
	}
	password, err := secret.Password(file)
	if err != nil {
		return fmt.Errorf("read redis password: %w", err)
	}
	f.Password = &password
	return nil
}

// newest returns the password that is in file now, because it may have been changed since
// the start. It returns old if file is not a regular one, or cannot be read.
func newest(file, old string) string {
	now := new(contents)
	if fi, err := os.Stat(file); err != nil || !fi.Mode().IsRegular() || now.readPassword(file) != nil {
		return old
	}
	return *now.Password
}
