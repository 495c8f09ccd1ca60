package address

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
)

// deadAddresses returns the errors for n unreachable addresses.
func deadAddresses(n int) []error {
	errs := make([]error, 0, n)
	for i := range n {
		errs = append(errs, fmt.Errorf("join 10.0.%d.%d:7946: no route to it: check the address and this host's network: %w", i/250, i%250, syscall.EHOSTUNREACH))
	}
	return errs
}

func TestJoinErrorsReturnsOneShortLine(t *testing.T) {
	const what = "addresses, none answers"
	err := JoinErrors(what, deadAddresses(250))
	wantErr(t, "250", err, "250 addresses, none answers; first: join 10.0.0.0:7946: no route to it")
	if n := len(err.Error()); n > maxMultiErrorBytes {
		t.Errorf("JoinErrors() has %d bytes: %v, want at most %d", n, err, maxMultiErrorBytes)
	}
	if !errors.Is(err, syscall.EHOSTUNREACH) {
		t.Errorf("JoinErrors() = %v, want it to wrap EHOSTUNREACH", err)
	}
	long := JoinErrors(what, []error{errors.New(strings.Repeat("é\n", 500)), errors.New("b")})
	if n := len(long.Error()); n > maxMultiErrorBytes || strings.Contains(long.Error(), "\n") {
		t.Errorf("JoinErrors() has %d bytes: %q, want one line of at most %d", n, long, maxMultiErrorBytes)
	}
}

func TestJoinErrorsPassesThroughNilOrSingleError(t *testing.T) {
	if err := JoinErrors("things", nil); err != nil {
		t.Errorf("JoinErrors(empty list) = %v, want nil", err)
	}
	if err := JoinErrors("things", []error{nil, nil}); err != nil {
		t.Errorf("JoinErrors(nil, nil) = %v, want nil", err)
	}
	one := errors.New("one")
	if err := JoinErrors("things", []error{nil, one}); err != one {
		t.Errorf("JoinErrors(single error) = %v, want that error itself", err)
	}
}

func TestSameFailureRecognizesRepeatedErrors(t *testing.T) {
	dead := deadAddresses(70)
	none := JoinErrors("addresses, none answers", dead[:64])
	later := JoinErrors("addresses, none answers", dead[5:])
	for _, tt := range []struct {
		name string
		a, b error
		want bool
	}{
		{"none", nil, nil, true},
		{"new", nil, dead[0], false},
		{"gone", dead[0], nil, false},
		{"the same text", dead[0], errors.New(dead[0].Error()), true},
		{"another address alone", dead[0], dead[1], false},
		{"other addresses of many", none, later, true},
		{"many of another thing", none, JoinErrors("SRV targets, none resolves", dead), false},
		{"one instead of many", none, dead[0], false},
	} {
		if got := SameFailure(tt.a, tt.b); got != tt.want {
			t.Errorf("%s: SameFailure() = %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestSameFailureIgnoresTheSourcePort(t *testing.T) {
	lookup := func(port, why string) error {
		return &net.DNSError{Name: "seed", Err: "read udp [::1]:" + port + "->[::1]:53: " + why}
	}
	if !SameFailure(lookup("4001", "refused"), lookup("4002", "refused")) {
		t.Error("SameFailure() = false for errors that differ only in source port, want true")
	}
	if SameFailure(lookup("4001", "refused"), lookup("4001", "timeout")) {
		t.Error("SameFailure() = true for errors with different causes, want false")
	}
}
