package checks

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"time"

	"github.com/peerhq/peer/internal/base/secret"
)

// maxCAFile bounds a ca_file, in bytes. A system's whole bundle has about 220 KB.
const maxCAFile = 1 << 20

// handshake starts TLS over conn, a connection to host.
func (s Spec) handshake(ctx context.Context, conn net.Conn, host string) (*tls.Conn, error) {
	cfg := &tls.Config{
		ServerName: cmp.Or(s.TLSServerName, host), InsecureSkipVerify: s.TLSSkipVerify,
		MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1"},
	}
	if s.CAFile != "" {
		var err error
		if cfg.RootCAs, err = ReadCAFile(s.CAFile); err != nil {
			return nil, err
		}
	}
	secure := tls.Client(conn, cfg)
	if err := secure.HandshakeContext(ctx); err != nil {
		return nil, s.explainTLS(err)
	}
	if s.GRPC != "" && secure.ConnectionState().NegotiatedProtocol != "h2" {
		return nil, probeErrorf(causeProtocol, "the target is not a gRPC server: it does not offer HTTP/2 (ALPN h2)")
	}
	return secure, nil
}

// ReadCAFile returns the certificates in a ca_file. Each probe calls it, so a renewed file
// needs no reload.
func ReadCAFile(path string) (*x509.CertPool, error) {
	if fi, err := os.Stat(path); err == nil && (!fi.Mode().IsRegular() || fi.Size() > maxCAFile) { // a pipe would block
		return nil, probeErrorf(causeCAFile, "ca_file %q is not a regular file of at most 1 MB", path)
	}
	data, err := secret.ReadPEM(path)
	if err != nil {
		return nil, probeErrorf(causeCAFile, "ca_file %q: %v: the agent's user must be able to read it", path, errors.Unwrap(err))
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(data) {
		return nil, probeErrorf(causeCAFile, "ca_file %q has no certificate in PEM format", path)
	}
	return pool, nil
}

// explainTLS converts a handshake error into a message that names the setting that fixes it.
func (s Spec) explainTLS(err error) error {
	const orSkip = ", or set tls_skip_verify"
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	var unverified *tls.CertificateVerificationError
	var op *net.OpError
	switch {
	case errors.As(err, &name) && len(name.Certificate.DNSNames) > 0:
		return probeErrorf(causeCertName, "the certificate is for %.100q, not for %s: set tls_server_name"+orSkip, name.Certificate.DNSNames[0], name.Host)
	case name.Certificate != nil:
		return probeErrorf(causeCertName, "the certificate has no subject alternative name %s: issue a certificate with that name"+orSkip, name.Host)
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		cause := causeCertExpired
		if time.Now().Before(invalid.Cert.NotBefore) {
			cause = causeCertNotYetValid
		}
		return probeErrorf(cause, "the certificate is valid from %s to %s only: renew it"+orSkip,
			invalid.Cert.NotBefore.Format(time.RFC3339), invalid.Cert.NotAfter.Format(time.RFC3339))
	case errors.As(err, &unverified):
		return probeErrorf(causeCertUntrusted, "the certificate is not trusted (%.100s): set its CA in ca_file (--check-ca-file)"+orSkip, unverified.Err)
	case errors.As(err, new(tls.RecordHeaderError)) && s.GRPC != "":
		return probeErrorf(causeTLS, "the target does not speak TLS: remove grpc_use_tls")
	case errors.As(err, new(tls.RecordHeaderError)):
		return probeErrorf(causeTLS, "the target does not speak TLS: use http://")
	case errors.As(err, &op) && op.Op == "remote error":
		return err
	}
	return probeErrorf(causeTLS, "the TLS handshake fails (%.200s): does the target speak TLS 1.2 or later, and does it need tls_server_name?", err)
}
