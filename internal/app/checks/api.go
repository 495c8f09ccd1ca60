package checks

import (
	"math"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// FromAPI converts the check of a service registration to a Spec, without validating it.
func FromAPI(c api.ServiceCheck) Spec {
	s := Spec{
		HTTP: c.HTTP, TCP: c.TCP, GRPC: c.GRPC, TTL: FromMillis(c.TTLMS),
		Interval: FromMillis(c.IntervalMS), Timeout: FromMillis(c.TimeoutMS), Rise: c.Rise, Fall: c.Fall,
		Method: c.Method, DisableRedirects: c.DisableRedirects,
		GRPCUseTLS: c.GRPCUseTLS, TLSSkipVerify: c.TLSSkipVerify, TLSServerName: c.TLSServerName, CAFile: c.CAFile,
	}
	if c.Header != nil {
		s.Header = c.Header.Clone()
	}
	return s
}

// ToAPI is the inverse of FromAPI. The result contains the header values, which are secrets: it is
// meant to be persisted, and must not be displayed.
func (s Spec) ToAPI() api.ServiceCheck {
	c := api.ServiceCheck{
		HTTP: s.HTTP, TCP: s.TCP, GRPC: s.GRPC, TTLMS: s.TTL.Milliseconds(),
		IntervalMS: s.Interval.Milliseconds(), TimeoutMS: s.Timeout.Milliseconds(), Rise: s.Rise, Fall: s.Fall,
		Method: s.Method, DisableRedirects: s.DisableRedirects,
		GRPCUseTLS: s.GRPCUseTLS, TLSSkipVerify: s.TLSSkipVerify, TLSServerName: s.TLSServerName, CAFile: s.CAFile,
	}
	if len(s.Header) > 0 {
		c.Header = &s.Header
	}
	return c
}

// FromMillis converts milliseconds, as in the API's _ms fields, to a duration. A value that
// overflows becomes the longest duration, which validation refuses.
func FromMillis(ms int64) time.Duration {
	if ms > math.MaxInt64/int64(time.Millisecond) || ms < -math.MaxInt64/int64(time.Millisecond) {
		return math.MaxInt64
	}
	return time.Duration(ms) * time.Millisecond
}
