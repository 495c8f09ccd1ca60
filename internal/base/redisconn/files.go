package redisconn

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/peerhq/peer/internal/base/naming"
	"github.com/peerhq/peer/internal/base/secret"
)

// Paths name the files with passwords and certificates. Each may be empty.
type Paths struct {
	Password         string `json:"password_file,omitempty"`
	SentinelPassword string `json:"sentinel_password_file,omitempty"`
	CA               string `json:"ca_file,omitempty"`
	Cert             string `json:"cert_file,omitempty"`
	Key              string `json:"key_file,omitempty"`
}

// Contents holds the contents of the files in Paths. A field is nil if its path is empty.
type Contents struct {
	Password         *string `json:"password,omitempty"`
	SentinelPassword *string `json:"sentinel_password,omitempty"`
	CA               []byte  `json:"ca,omitempty"` // CA, Cert and Key are in PEM format
	Cert             []byte  `json:"cert,omitempty"`
	Key              []byte  `json:"key,omitempty"`
}

// Files are read again for each new connection, so that they can be replaced while a client runs. A
// pipe is read only once. While a file is unusable, its last good contents are used.
type Files struct {
	Paths Paths

	mu     sync.Mutex
	loaded bool
	last   Contents
}

// PreloadedFiles returns Files with the contents c, which another process has read from p.
func PreloadedFiles(p Paths, c Contents) *Files { return &Files{Paths: p, loaded: true, last: c} }

// Contents returns the contents that were read last.
func (f *Files) Contents() Contents {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.last
}

// Load reads the files, unless that was done before.
func (f *Files) Load(hasTLS bool) error {
	switch p := f.Paths; {
	case f.loaded:
		return nil
	case !hasTLS && p.CA+p.Cert+p.Key != "":
		return errors.New(
			naming.Choose("Config.CAFile, CertFile or KeyFile", "files for redis tls") + " are given, but the url does not enable TLS: write rediss:// in it")
	case (p.Cert == "") != (p.Key == ""):
		return errors.New("redis tls: " + naming.Choose("Config.CertFile and KeyFile", "a certificate and its key") + " must be set together")
	}
	err := f.readInto(&f.last, func(path string) bool { return path != "" })
	f.loaded = err == nil
	return err
}

// Reload reads the regular files again, and returns the current contents. It ignores errors.
func (f *Files) Reload() Contents {
	c := f.Contents()
	_ = f.readInto(&c, func(path string) bool {
		fi, err := os.Stat(path)
		return err == nil && fi.Mode().IsRegular()
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last = c
	return c
}

// readInto updates c from the files that are wanted and usable.
func (f *Files) readInto(c *Contents, wanted func(path string) bool) error {
	var errs []error
	try := func(what, path string, read func() error) {
		if !wanted(path) {
			return
		}
		if err := read(); err != nil {
			errs = append(errs, fmt.Errorf("read redis %s: %w", what, err))
		}
	}
	p := f.Paths
	try("certificate authorities", p.CA, func() error { return c.readCA(p.CA) })
	if wanted(p.Key) {
		try("certificate", p.Cert, func() error { return c.readPair(p.Cert, p.Key) })
	}
	try("password", p.Password, func() error { return readPassword(&c.Password, p.Password) })
	try("sentinel password", p.SentinelPassword, func() error { return readPassword(&c.SentinelPassword, p.SentinelPassword) })
	return errors.Join(errs...)
}

func readPassword(to **string, path string) error {
	password, err := secret.ReadPassword(path)
	if err == nil {
		*to = &password
	}
	return err
}

func (c *Contents) readCA(path string) error {
	pem, err := secret.ReadPEM(path)
	if err != nil {
		return err
	}
	if !x509.NewCertPool().AppendCertsFromPEM(pem) {
		return fmt.Errorf("%s has no certificate in PEM", path)
	}
	c.CA = pem
	return nil
}

// readPair reads a certificate and its key. They do not match while only one has been replaced.
func (c *Contents) readPair(certPath, keyPath string) error {
	cert, err := secret.ReadPEM(certPath)
	if err != nil {
		return err
	}
	key, err := secret.Read(keyPath)
	if err != nil {
		return fmt.Errorf("its key: %w", err)
	}
	if _, err := tls.X509KeyPair(cert, key); err != nil {
		return err
	}
	c.Cert = cert
	c.Key = key
	return nil
}

// AddTo sets the certificate authorities and the client certificate of t, if c has them.
func (c Contents) AddTo(t *tls.Config) {
	if c.CA != nil {
		t.RootCAs = x509.NewCertPool()
		t.RootCAs.AppendCertsFromPEM(c.CA)
	}
	if pair, err := tls.X509KeyPair(c.Cert, c.Key); err == nil {
		t.Certificates = []tls.Certificate{pair}
	}
}
