package checks

import (
	"context"
	"errors"
	"net"
	"os"
	"strconv"

	"github.com/peerhq/peer/internal/base/neterr"
)

// A cause says in a few words why a check does not pass. Unlike a check's output, it is sent to every
// host, so it is always one of these phrases or an HTTP status code.
const (
	causeTimeout         = "timed out"
	causeRefused         = "connection refused"
	causeConnection      = "connection failed"
	causeDNS             = "DNS lookup failed"
	causeToHTTPS         = "redirected to HTTPS"
	causeProtocol        = "invalid response"
	causeTLS             = "TLS handshake failed"
	causeCAFile          = "CA file unusable"
	causeCertExpired     = "certificate expired"
	causeCertNotYetValid = "certificate not yet valid"
	causeCertName        = "certificate name mismatch"
	causeCertUntrusted   = "certificate not trusted"
	causeNotServing      = "gRPC not serving"
	causeGRPC            = "gRPC error"
	causeTTLExpired      = "TTL expired"
	causeReported        = "reported by the service"
)

// The causes that the agent finds without a probe.
const (
	CausePortClosed     = "port closed"
	CauseLoopbackOnly   = "listens only on loopback"
	CauseProcessCrashed = "process crashed"
	CauseProcessStopped = "process stopped"
)

// causeConfirmations is how many consecutive results must agree to replace a cause. An overloaded
// server often alternates between two failures, and each new cause is gossiped.
const causeConfirmations = 3

func httpCause(code int) string {
	if code < 100 || code > 999 { // the HTTP/2 client accepts any number
		return causeProtocol
	}
	return "HTTP " + strconv.Itoa(code)
}

// errorCause returns the cause of a probe that failed with err.
func errorCause(err error) string {
	var probeErr probeError
	var op *net.OpError
	switch {
	case errors.As(err, &probeErr):
		return probeErr.cause
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded), neterr.TimedOut(err):
		return causeTimeout
	case neterr.Refused(err):
		return causeRefused
	case errors.As(err, new(*net.DNSError)):
		return causeDNS
	case errors.As(err, &op) && op.Op == "remote error":
		return causeTLS
	}
	return causeConnection
}

// causeStreak counts the consecutive results with the same cause.
type causeStreak struct {
	cause  string
	length int
}

// update sets st.Cause after res has been applied to st.Health, and reports whether the cause changed.
func (s *causeStreak) update(st *Status, res result, healthChanged bool) bool {
	if res.cause != s.cause || res.health != st.Health {
		*s = causeStreak{cause: res.cause}
	}
	before := st.Cause
	switch st.Health {
	case Passing:
		st.Cause = ""
	case res.health:
		s.length++
		if healthChanged || before == "" || s.length >= causeConfirmations {
			st.Cause = res.cause
		}
	}
	return st.Cause != before
}

// Summarize returns the health of a service whose checks have these statuses, and its cause. Among
// equally bad checks, the one that has failed longest gives the cause, so that a flapping check does
// not keep changing it. Without statuses, the health is critical.
func Summarize(all []Status) (health, cause string) {
	if len(all) == 0 {
		return Critical, ""
	}
	chosen := Worst(all)
	for _, st := range all {
		preferred := chosen.Cause == "" || st.Since.Before(chosen.Since)
		if st.Health == chosen.Health && st.Cause != "" && preferred {
			chosen = st
		}
	}
	return chosen.Health, chosen.Cause
}
