package checks

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/internal/base/secret"
)

// Bounds of a Spec.
const (
	MinInterval       = 100 * time.Millisecond
	MaxInterval       = time.Hour
	minTimeout        = 10 * time.Millisecond
	MaxTimeout        = time.Minute
	minTTL            = time.Second
	maxTTL            = 24 * time.Hour
	maxStreak         = 100     // the largest Rise and Fall
	maxTarget         = 2000    // bytes
	maxRequestHeaders = 8 << 10 // bytes; many servers refuse more
)

// fieldError is one error in a Spec.
type fieldError struct {
	field string
	error
}

// Field returns the key in peer.yaml that is wrong, or "" for the check as a whole.
func (e fieldError) Field() string { return e.field }

// Validate returns all errors in s, joined. Each error is one line, contains no header value, and
// has a Field method that returns its key in peer.yaml. Validate reads no file.
func (s Spec) Validate() error {
	var errs []error
	addError := func(field, format string, a ...any) { errs = append(errs, fieldError{field, fmt.Errorf(format, a...)}) }
	secure := s.GRPCUseTLS || strings.HasPrefix(strings.ToLower(s.HTTP), "https:")
	const needsTLS = "it needs an https:// URL, or grpc with grpc_use_tls"
	kinds := 0
	for _, set := range []bool{s.HTTP != "", s.TCP != "", s.GRPC != "", s.TTL != 0} {
		if set {
			kinds++
		}
	}
	if kinds != 1 {
		addError("", "%d kinds of check: want exactly one of http, tcp, grpc and ttl", kinds)
	}
	for _, option := range []struct {
		field string
		set   bool   // the option is used
		fits  bool   // the option applies to this kind of check
		needs string // the message if it does not apply
		err   error
	}{
		{"http", s.HTTP != "", true, "", validateURL(s.HTTP)},
		{"tcp", s.TCP != "", true, "", validateHostPort(s.TCP, s.TCP)},
		{"grpc", s.GRPC != "", true, "", validateGRPC(s.GRPC)},
		{"header", len(s.Header) > 0, s.HTTP+s.GRPC != "", "it needs http or grpc", validateHeader(s.Header)},
		{"method", s.Method != "", s.HTTP != "", "it needs http", validateMethod(s.Method)},
		{"disable_redirects", s.DisableRedirects, s.HTTP != "", "it needs http", nil},
		{"grpc_use_tls", s.GRPCUseTLS, s.GRPC != "", "it needs grpc; for HTTP, use https://", nil},
		{"tls_skip_verify", s.TLSSkipVerify, s.HTTP+s.GRPC != "", needsTLS, nil}, // allowed without TLS: users often set it on every check
		{"tls_server_name", s.TLSServerName != "", secure, needsTLS, validateServerName(s.TLSServerName)},
		{"ca_file", s.CAFile != "", secure, needsTLS, s.validateCAFile()},
	} {
		if option.set && !option.fits {
			addError(option.field, "%s: %s", option.field, option.needs)
		} else if option.set && option.err != nil {
			addError(option.field, "%s: %w", option.field, option.err)
		}
	}
	checkRange := func(field string, d, low, high time.Duration) {
		if d != 0 && (d < low || d > high) {
			addError(field, "%s %v: want %v to %v", field, d, low, high)
		}
	}
	checkRange("ttl", s.TTL, minTTL, maxTTL)
	if s.TTL == 0 {
		checkRange("interval", s.Interval, MinInterval, MaxInterval)
		checkRange("timeout", s.Timeout, minTimeout, MaxTimeout)
	} else if s.Interval != 0 || s.Timeout != 0 || s.Rise != 0 || s.Fall != 0 {
		addError("ttl", "interval, timeout, rise and fall cannot be combined with ttl: the service reports its health itself")
	}
	if s.Rise < 0 || s.Rise > maxStreak {
		addError("rise", "rise %d: want 1 to %d", s.Rise, maxStreak)
	}
	if s.Fall < 0 || s.Fall > maxStreak {
		addError("fall", "fall %d: want 1 to %d", s.Fall, maxStreak)
	}
	if len(s.ID) > 255 || len(s.Name) > 255 || len(s.Notes) > 1000 {
		addError("", "the id and the name may have 255 bytes each, and the notes 1000")
	}
	if !slices.Contains([]string{"", Passing, Warning, Critical}, s.Initial) {
		addError("", "initial status %.40q: want passing, warning or critical", s.Initial)
	}
	return errors.Join(errs...)
}

// OperatorOnlySetting names a setting of s that only an operator may use, or returns "". The agent
// reads files and sends requests with its own privileges, so the check of an unprivileged user must
// read no file and change nothing. Such a check must use GET or HEAD, and have no header that
// overrides the method or grants access to a cloud's metadata service.
func (s Spec) OperatorOnlySetting() string {
	if s.CAFile != "" {
		return "ca_file"
	}
	if !slices.Contains([]string{"", http.MethodGet, http.MethodHead}, strings.ToUpper(s.Method)) {
		return "a method other than GET and HEAD"
	}
	for name := range s.Header {
		name = strings.ToLower(name)
		if strings.Contains(name, "method") || strings.Contains(name, "metadata") {
			return `a header with "method" or "metadata" in its name`
		}
	}
	return ""
}

func validateURL(s string) error {
	if len(s) > maxTarget {
		return fmt.Errorf("the URL has %d bytes: want at most %d", len(s), maxTarget)
	}
	u, err := url.Parse(s)
	switch {
	case err != nil && strings.Contains(s, "@"), err == nil && u.User != nil:
		return errors.New("the URL has a user or password, which everybody who lists the services would see: send them in the Authorization header")
	case err != nil:
		return fmt.Errorf("%s is not a URL", secret.QuoteAddress(s))
	case u.Scheme != "http" && u.Scheme != "https", u.Hostname() == "":
		return fmt.Errorf("%s: want a URL such as http://127.0.0.1:8080/healthz", secret.QuoteAddress(s))
	case u.Port() != "":
		return validatePort(u.Port(), s)
	}
	return nil
}

func validateGRPC(s string) error {
	hostport, service, _ := strings.Cut(s, "/")
	if len(service) > 200 || !isVisibleASCII(service, "") {
		return fmt.Errorf("%s is not the name of a gRPC service", secret.QuotePart(service, s))
	}
	return validateHostPort(hostport, s)
}

func validateHostPort(s, target string) error {
	host, port, err := net.SplitHostPort(s)
	if err != nil || host == "" || len(host) > 253 || !isVisibleASCII(host, "/") {
		return fmt.Errorf("%s: want HOST:PORT, such as 127.0.0.1:5432", secret.QuotePart(s, target))
	}
	return validatePort(port, target)
}

func validatePort(p, target string) error {
	if n, err := strconv.ParseUint(p, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("port %s: want a number from 1 to 65535", secret.QuotePart(p, target))
	}
	return nil
}

// validateHeader validates the headers of a check. Its errors quote neither a value nor an invalid
// name, which may be a whole header line with a secret.
func validateHeader(h http.Header) error {
	size := 0
	hosts := 0
	for _, name := range slices.Sorted(maps.Keys(h)) {
		values := h[name]
		if name == "" || !isVisibleASCII(name, separators) {
			return errors.New("a name is empty, or has a space or a character such as ':' or '=': write NAME: VALUE")
		}
		name = http.CanonicalHeaderKey(name)
		switch {
		case len(values) == 0:
			return fmt.Errorf("%.40s has no value", name)
		case slices.Contains([]string{"Expect", "Te", "Trailer", "Transfer-Encoding", "Upgrade"}, name):
			return fmt.Errorf("%s would change the protocol: remove it", name)
		case name == "Host":
			hosts += len(values)
			if hosts > 1 || values[0] == "" || !isVisibleASCII(values[0], `"#/<>?@\^{|}`+"`") {
				return errors.New("want one Host, such as shop.example or shop.example:8080")
			}
		}
		for _, v := range values {
			if strings.ContainsFunc(v, forbiddenInHeaderValue) {
				return fmt.Errorf("the value of %.40s has a line end or another control character: remove it", name)
			}
			size += len(name) + len(v) + len(": \r\n")
		}
	}
	if size > maxRequestHeaders {
		return fmt.Errorf("%d bytes: want at most %d", size, maxRequestHeaders)
	}
	return nil
}

// forbiddenInHeaderValue reports whether r is an ASCII control character other than a tab.
func forbiddenInHeaderValue(r rune) bool {
	isControl := r < ' ' || r == 0x7f
	return isControl && r != '\t'
}

func validateMethod(m string) error {
	if len(m) > 40 || !isVisibleASCII(m, separators) || strings.EqualFold(m, http.MethodConnect) {
		return fmt.Errorf("%.40q: want a method such as GET, HEAD or POST", m)
	}
	return nil
}

func validateServerName(name string) error {
	if net.ParseIP(name) == nil && (len(name) > 253 || !isVisibleASCII(name, separators)) {
		return fmt.Errorf("%.80q: want a host name without a port, such as web.example.com", name)
	}
	return nil
}

func (s Spec) validateCAFile() error {
	switch {
	case !filepath.IsAbs(s.CAFile) || len(s.CAFile) > maxTarget:
		return fmt.Errorf("%.200q: want an absolute path on the agent's host", s.CAFile)
	case s.TLSSkipVerify:
		return errors.New("it has no effect with tls_skip_verify: remove one of them")
	}
	return nil
}

// separators are the visible characters that an HTTP token may not contain (RFC 9110, 5.6.2).
const separators = `"(),/:;<=>?@[\]{}`

// isVisibleASCII reports whether s has only visible ASCII characters, and none of except.
func isVisibleASCII(s, except string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r >= 0x7f }) && !strings.ContainsAny(s, except)
}
