package agent_test

import (
	"errors"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
)

// The DNS server needs both UDP and TCP, so the doctor reports a port that is in use for TCP only.
func TestDoctorFindsTakenDNSPort(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	d := agent.Diagnose(t.Context(), agent.Sources{Environ: []string{"PEER_DNS_ADDR=" + l.Addr().String()}})
	if !slices.ContainsFunc(d.Findings, func(f api.Finding) bool { return f.Code == "port" && strings.HasPrefix(f.Text, "dns.addr: ") }) {
		t.Errorf(`Diagnose while TCP address %s is in use: findings = %+v, want a "port" finding for dns.addr`, l.Addr(), d.Findings)
	}
}

func TestDoctorExpandsBindTemplateBeforeCheckingPort(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	d := agent.Diagnose(t.Context(), agent.Sources{Environ: []string{`PEER_BIND={{ "127.0.0.1" }}:` + port}})
	_, err = net.Listen("tcp", l.Addr().String())
	inUse, _ := errors.AsType[syscall.Errno](err) // its text depends on the system
	want := "bind: cannot listen on tcp " + l.Addr().String() + ": " + inUse.Error()
	if !slices.ContainsFunc(d.Findings, func(f api.Finding) bool { return f.Text == want }) {
		t.Errorf("doctor findings = %+v, want %q", d.Findings, want)
	}
}
