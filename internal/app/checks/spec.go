package checks

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/peerhq/peer/internal/base/secret"
)

// Health values, as in package api.
const (
	Passing  = "passing"
	Warning  = "warning"
	Critical = "critical"
)

// Defaults of a Spec.
const (
	DefaultInterval = 10 * time.Second
	DefaultTimeout  = 5 * time.Second
	DefaultRise     = 2
	DefaultFall     = 3
)

// Spec says how a service is checked: exactly one of HTTP, TCP, GRPC and TTL is
// set.
type Spec struct {
	HTTP string // URL; 2xx is passing, 429 is warning, any other status is critical
	TCP  string // HOST:PORT; passing if it accepts a connection
	GRPC string // HOST:PORT or HOST:PORT/SERVICE; passing if grpc.health.v1 says SERVING

	// TTL is how long the health that a service reports about itself stays valid; see
	// [Checker.Report].
	TTL time.Duration

	Interval time.Duration // time between two probes, ± 10 %; default 10 s
	Timeout  time.Duration // limit for one probe; default 5 s, or Interval if that is less
	Rise     int           // consecutive better results that improve the health; default 2
	Fall     int           // consecutive worse results that worsen the health; default 3

	Header           http.Header // sent with an HTTP or gRPC probe; the values are secrets
	Method           string      // the HTTP method; default GET
	DisableRedirects bool        // by default, redirects on the same host and port are followed

	GRPCUseTLS    bool
	TLSSkipVerify bool   // accept any certificate
	TLSServerName string // the name that the certificate must have; default: the target's host
	CAFile        string // PEM certificates to trust instead of the system's; read for each probe

	ID, Name, Notes string // labels set through the Consul-compatible API
	Initial         string // the health before the first result; default critical
	// ExpireAfter is how long this check may stay critical before its service is deregistered. It
	// overrides the service's own setting. The caller enforces it, not the Checker.
	ExpireAfter time.Duration

	// Eager is for a service that starts together with its check: it is probed at once, and
	// frequently until it is up. The first good result sets the health, regardless of Rise.
	Eager bool
}

// Kind returns http, tcp, grpc or ttl, or "" if none is set.
func (s Spec) Kind() string {
	switch {
	case s.HTTP != "":
		return "http"
	case s.TCP != "":
		return "tcp"
	case s.GRPC != "":
		return "grpc"
	case s.TTL != 0:
		return "ttl"
	}
	return ""
}

// Target returns the URL, address or TTL, for display. Secrets in the URL are masked.
func (s Spec) Target() string {
	if s.TTL != 0 {
		return s.TTL.String()
	}
	return secret.MaskParameters(s.HTTP) + s.TCP + s.GRPC
}

// address returns the host and port that are probed, or "" for a TTL.
func (s Spec) address() string {
	if u, err := url.Parse(s.HTTP); err == nil && s.HTTP != "" {
		return u.Host
	}
	hostport, _, _ := strings.Cut(s.GRPC, "/")
	return s.TCP + hostport
}

// withDefaults leaves Rise alone, because an explicit Rise rules out a quick return.
func (s Spec) withDefaults() Spec {
	s.Interval = cmp.Or(s.Interval, DefaultInterval)
	s.Timeout = cmp.Or(s.Timeout, min(DefaultTimeout, s.Interval))
	s.Fall = cmp.Or(s.Fall, DefaultFall)
	return s
}
