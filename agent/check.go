package agent

import (
	"net/http"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/internal/config"
	"github.com/peerhq/peer/internal/app/checks"
	"github.com/peerhq/peer/internal/base/secret"
)

// CheckConfig configures a health check of a service. Exactly one of HTTP, TCP, GRPC and TTL
// must be set.
type CheckConfig struct {
	HTTP     string        `yaml:"http"`     // URL; any 2xx passes
	TCP      string        `yaml:"tcp"`      // HOST:PORT
	GRPC     string        `yaml:"grpc"`     // HOST:PORT or HOST:PORT/SERVICE
	TTL      time.Duration `yaml:"ttl"`      // the service reports its health itself, at least this often
	Interval time.Duration `yaml:"interval"` // default 10s
	Timeout  time.Duration `yaml:"timeout"`  // default 5s, or Interval if that is less
	Rise     int           `yaml:"rise"`     // consecutive successes until it is healthy; default 2
	Fall     int           `yaml:"fall"`     // consecutive failures until it is critical; default 3

	// Header is sent by an HTTP or gRPC check. Its values are never announced or shown. It is
	// a pointer so that a CheckConfig is comparable.
	Header           *http.Header `yaml:"header,omitempty"`
	Method           string       `yaml:"method,omitempty"`            // the HTTP method; default GET
	DisableRedirects bool         `yaml:"disable_redirects,omitempty"` // default: follow redirects to the same host and port
	GRPCUseTLS       bool         `yaml:"grpc_use_tls,omitempty"`      // connect to GRPC with TLS
	TLSSkipVerify    bool         `yaml:"tls_skip_verify,omitempty"`   // accept any certificate
	TLSServerName    string       `yaml:"tls_server_name,omitempty"`   // the name in the certificate; default: the target's host
	CAFile           string       `yaml:"ca_file,omitempty"`           // PEM certificates to trust instead of the system's

	ID     string `yaml:"id,omitempty"`     // the check's id in Consul's API; unique on this host
	Name   string `yaml:"name,omitempty"`   // shown by Consul's API
	Notes  string `yaml:"notes,omitempty"`  // shown by Consul's API
	Status string `yaml:"status,omitempty"` // the health before the first result; default critical
	// ExpireAfter is like ServiceConfig.ExpireAfter, but applies to this check alone: the service
	// expires when this check has been critical for so long.
	ExpireAfter time.Duration `yaml:"expire_after,omitempty"`
}

func (c CheckConfig) spec() checks.Spec {
	s := checks.Spec{
		HTTP: c.HTTP, TCP: c.TCP, GRPC: c.GRPC, TTL: c.TTL, Interval: c.Interval, Timeout: c.Timeout, Rise: c.Rise, Fall: c.Fall,
		Method: c.Method, DisableRedirects: c.DisableRedirects,
		GRPCUseTLS: c.GRPCUseTLS, TLSSkipVerify: c.TLSSkipVerify, TLSServerName: c.TLSServerName, CAFile: c.CAFile,
		ID: c.ID, Name: c.Name, Notes: c.Notes, Initial: c.Status, ExpireAfter: c.ExpireAfter,
	}
	if c.Header != nil {
		s.Header = c.Header.Clone()
	}
	return s
}

// redacted returns c without the values of its headers and the secrets in its URL.
func (c CheckConfig) redacted() CheckConfig {
	c.HTTP = secret.MaskParameters(c.HTTP)
	if c.Header == nil {
		return c
	}
	shown := http.Header{}
	for name, values := range *c.Header {
		for range values { // omits a name without values: it may be a mistyped line with a secret
			shown[name] = append(shown[name], config.RedactedText)
		}
	}
	c.Header = &shown
	return c
}

// redactChecks returns a copy of services without the secrets of their checks.
func redactChecks(services []ServiceConfig) []ServiceConfig {
	services = slices.Clone(services)
	for i := range services {
		s := &services[i]
		s.Check = s.Check.redacted()
		s.Checks = slices.Clone(s.Checks)
		for j, k := range s.Checks {
			s.Checks[j] = k.redacted()
		}
	}
	return services
}
