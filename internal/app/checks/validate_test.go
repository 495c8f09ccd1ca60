package checks_test

import (
	"errors"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/app/checks"
)

func TestValidateNamesEachInvalidField(t *testing.T) {
	type spec = checks.Spec
	header := func(h http.Header) spec { return spec{HTTP: "http://a", Header: h} }
	ca := filepath.Join(t.TempDir(), "ca.pem")
	for _, c := range []struct {
		spec        spec
		field, text string
	}{
		{spec{}, "", "exactly one"},
		{spec{TCP: "a:1", HTTP: "http://a"}, "", "2 kinds"},
		{spec{HTTP: "ftp://a"}, "http", "want a URL"},
		{spec{HTTP: "http://a b/\x7f"}, "http", "not a URL"},
		{spec{HTTP: "http://me:secret@a/"}, "http", "user or password"},
		{spec{HTTP: "http://me:secret%@a/"}, "http", "user or password"},
		{spec{TCP: "a:0"}, "tcp", `port "0"`},
		{spec{TCP: "a:65536"}, "tcp", `port "65536"`},
		{spec{TCP: "a"}, "tcp", "want HOST:PORT"},
		{spec{GRPC: "a:1/x y"}, "grpc", "not the name of a gRPC"},
		{spec{TTL: time.Millisecond}, "ttl", "ttl 1ms"},
		{spec{TTL: time.Minute, Fall: 3}, "ttl", "cannot be combined with ttl"},
		{spec{TCP: "a:1", Interval: time.Millisecond}, "interval", "interval 1ms"},
		{spec{TCP: "a:1", Interval: -time.Second}, "interval", "interval -1s"},
		{spec{TCP: "a:1", Timeout: time.Hour}, "timeout", "timeout 1h0m0s"},
		{spec{TCP: "a:1", Rise: -1}, "rise", "rise -1"},
		{spec{TCP: "a:1", Fall: 1e9}, "fall", "fall 1000000000: want"},
		{spec{TTL: time.Minute, Initial: "fine"}, "", `initial status "fine"`},
		{spec{TTL: time.Minute, ID: strings.Repeat("x", 256)}, "", "255 bytes"},
		{spec{TCP: "a:1", Header: http.Header{"A": {"secret"}}}, "header", "needs http or grpc"},
		{header(http.Header{"Authorization=secret": {""}}), "header", "NAME: VALUE"},
		{header(http.Header{"A": {"secret\r\nB: c"}}), "header", "line end"},
		{header(http.Header{"A": nil}), "header", "A has no value"},
		{header(http.Header{"A": {strings.Repeat("secret", 2000)}}), "header", "at most 8192"},
		{header(http.Header{"transfer-encoding": {"chunked"}}), "header", "change the protocol"},
		{header(http.Header{"Host": {"a"}, "host": {"b"}}), "header", "one Host"},
		{header(http.Header{"Host": {"http://secret/"}}), "header", "one Host"},
		{spec{GRPC: "a:1", Method: "GET"}, "method", "needs http"},
		{spec{HTTP: "http://a", Method: "GET /"}, "method", "want a method"},
		{spec{HTTP: "http://a", Method: "connect"}, "method", "want a method"},
		{spec{TCP: "a:1", DisableRedirects: true}, "disable_redirects", "needs http"},
		{spec{HTTP: "http://a", GRPCUseTLS: true}, "grpc_use_tls", "use https://"},
		{spec{TCP: "a:1", TLSSkipVerify: true}, "tls_skip_verify", "https://"},
		{spec{GRPC: "a:1", TLSServerName: "a"}, "tls_server_name", "grpc_use_tls"},
		{spec{HTTP: "https://a", TLSServerName: "a:443"}, "tls_server_name", "without a port"},
		{spec{HTTP: "http://a", CAFile: ca}, "ca_file", "https://"},
		{spec{HTTP: "https://a", CAFile: "ca.pem"}, "ca_file", "absolute path"},
		{spec{HTTP: "https://a", CAFile: ca, TLSSkipVerify: true}, "ca_file", "remove one"},
	} {
		err := c.spec.Validate()
		var field interface{ Field() string }
		if !errors.As(err, &field) || field.Field() != c.field || !strings.Contains(err.Error(), c.text) ||
			strings.Contains(err.Error(), "secret") || strings.Contains(err.Error(), "\n") {
			t.Errorf("Validate(%+v) = %v, want one error containing %q for the field %q", c.spec, err, c.text, c.field)
		}
	}
	if err := (spec{Rise: -1, Fall: 101, Interval: -1}).Validate(); strings.Count(err.Error(), "\n") != 3 {
		t.Errorf("Validate() = %v, want all 4 errors", err)
	}
}

func TestRiskyCheckSettingsAreRestrictedToOperators(t *testing.T) {
	for _, c := range []struct {
		spec checks.Spec
		want bool
	}{
		{checks.Spec{Method: "head", TLSSkipVerify: true, TLSServerName: "a"}, false},
		{checks.Spec{Header: http.Header{"Host": {"a"}, "Authorization": {"b"}, "X-Api-Key": {"c"}}}, false},
		{checks.Spec{CAFile: "/ca.pem"}, true},
		{checks.Spec{Method: "post"}, true},
		{checks.Spec{Header: http.Header{"X-HTTP-Method-Override": {"DELETE"}}}, true},
		{checks.Spec{Header: http.Header{"Metadata-Flavor": {"a"}}}, true},
	} {
		if got := c.spec.OperatorOnlySetting(); (got != "") != c.want {
			t.Errorf("OperatorOnlySetting(%+v) = %q, want non-empty = %v", c.spec, got, c.want)
		}
	}
}
