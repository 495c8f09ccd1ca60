package agent

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"github.com/peerhq/peer/agent/internal/config"
	"github.com/peerhq/peer/internal/base/secret"
)

// loadTLS reads the endpoint's certificate, and the CA of client certificates if there is
// one. It returns nil if c has no certificate.
func loadTLS(c HTTPTLS) (*tls.Config, error) {
	if c.CertFile == "" || c.KeyFile == "" {
		return nil, nil
	}
	cert, err := secret.LoadKeyPair(c.CertFile, c.KeyFile)
	if err != nil {
		return nil, err
	}
	out := &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS13}
	if c.ClientCAFile != "" {
		pem, err := secret.ReadPEM(c.ClientCAFile)
		if err != nil {
			return nil, config.Wrong("http.tls.client_ca_file", err)
		}
		out.ClientCAs = x509.NewCertPool()
		if !out.ClientCAs.AppendCertsFromPEM(pem) {
			return nil, config.Wrong("http.tls.client_ca_file", fmt.Errorf("%s has no certificate in PEM format", c.ClientCAFile))
		}
		out.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return out, nil
}
