package api

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"syscall"
)

// DefaultAddr is the default address of an agent's HTTP endpoint.
const DefaultAddr = "127.0.0.1:7980"

const (
	defaultHost = "127.0.0.1"
	defaultPort = "7980"
)

// An address is a parsed address of an agent.
type address struct {
	shown  string  // for people
	base   url.URL // scheme, host and path prefix of every request
	socket string  // path of a unix socket, or empty
	local  bool    // the agent of this host, at its socket or at DefaultAddr
}

// sockets returns the paths of the unix sockets that a stands for.
func (a address) sockets() []string {
	switch {
	case a.local:
		return defaultSockets()
	case a.socket != "":
		return []string{a.socket}
	}
	return nil
}

// parseAddress parses HOST:PORT, HOST, :PORT, http://…, https://…, unix:///PATH and /PATH.
// An empty address means the agent of this host.
func parseAddress(s string) (address, error) {
	s = strings.TrimSpace(s)
	if s == "" {
		return address{shown: DefaultAddr, local: true, base: url.URL{Scheme: "http", Host: "localhost"}}, nil
	}
	if path, ok := strings.CutPrefix(s, "unix:"); ok {
		return socketAddress(s, strings.TrimPrefix(path, "//"))
	}
	if strings.HasPrefix(s, "/") {
		return socketAddress(s, s)
	}
	if scheme, _, ok := strings.Cut(s, "://"); ok {
		if scheme != "http" && scheme != "https" {
			return address{}, badAddress(s, fmt.Errorf("unknown scheme %q", scheme))
		}
		return urlAddress(s)
	}
	host, port, err := splitHostPort(s)
	if err != nil {
		return address{}, badAddress(s, err)
	}
	hp := net.JoinHostPort(host, port)
	return address{shown: hp, base: url.URL{Scheme: "http", Host: hp}}, nil
}

func socketAddress(s, path string) (address, error) {
	if !strings.HasPrefix(path, "/") {
		return address{}, badAddress(s, errors.New("the path of a unix socket must start with /"))
	}
	if most := len(syscall.RawSockaddrUnix{}.Path) - 1; len(path) > most {
		return address{}, fmt.Errorf("parse agent address: the path of a unix socket can have at most %d bytes, but this one has %d: %.40s…", most, len(path), path)
	}
	return address{
		shown:  "unix://" + path,
		socket: path,
		base:   url.URL{Scheme: "http", Host: "localhost"},
	}, nil
}

func urlAddress(s string) (address, error) {
	u, err := url.Parse(s)
	switch {
	case err != nil:
		// url.Error repeats the address, and with it any password in it.
		if ue, ok := errors.AsType[*url.Error](err); ok {
			err = ue.Err
		}
		return address{}, fmt.Errorf("parse agent address: %w", err)
	case u.User != nil:
		return address{}, errors.New("parse agent address: it has a user or password; use a token instead")
	case u.RawQuery != "" || u.Fragment != "":
		return address{}, badAddress(s, errors.New("it has a query or a fragment"))
	case u.Hostname() == "":
		return address{}, badAddress(s, errors.New("it has no host"))
	}
	if p := u.Port(); p != "" {
		if err := checkPort(p); err != nil {
			return address{}, badAddress(s, err)
		}
	}
	base := url.URL{Scheme: u.Scheme, Host: u.Host, Path: strings.TrimRight(u.Path, "/")}
	return address{shown: base.String(), base: base}, nil
}

// splitHostPort splits s and adds the default host or port if s has none.
func splitHostPort(s string) (host, port string, err error) {
	bare := strings.Trim(s, "[]")
	switch {
	case strings.ContainsAny(s, "/?#@ "):
		return "", "", errors.New("it is not a host and port")
	case net.ParseIP(bare) != nil: // an IPv6 address without a port has colons too
		return bare, defaultPort, nil
	case !strings.Contains(s, ":"):
		return s, defaultPort, nil
	}
	host, port, err = net.SplitHostPort(s)
	if err != nil {
		if ae, ok := errors.AsType[*net.AddrError](err); ok {
			err = errors.New(ae.Err)
		}
		return "", "", err
	}
	if host == "" {
		host = defaultHost
	}
	return host, port, checkPort(port)
}

func checkPort(p string) error {
	if n, err := strconv.ParseUint(p, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("port %q is not a number from 1 to 65535", p)
	}
	return nil
}

func badAddress(s string, err error) error {
	if strings.Contains(s, "@") || strings.Contains(s, "password=") { // such as the URL of Redis
		s, err = "…", errors.New("it has a user or password")
	}
	return fmt.Errorf("parse agent address %q: %w; use HOST:PORT, http://HOST:PORT, https://HOST:PORT or unix:///PATH", s, err)
}
