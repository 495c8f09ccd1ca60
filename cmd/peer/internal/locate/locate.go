// Package locate finds the agent, the credentials for it, the settings and the Redis that
// a command is meant for, from flags, the environment and the agent's configuration file.
package locate

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/secret"
)

// A Locator has what the user has said about the agent, the settings and Redis. Its methods
// are safe for concurrent use.
type Locator struct {
	Addr        string              // --addr
	Config      string              // --config
	Credentials api.Credentials     // from flags
	Flags       map[string][]string // the other flags that are settings, by their names
	Environ     environ.List
	Out         *output.Printer // for warnings

	IgnoreBadConfig bool // the command reports the errors in Config itself
	OldToken        bool // the agent may still have the token from before its file changed

	mu sync.Mutex // held while a client is made; guards the fields below
	// configErr is the error of reading the configuration file for the agent's address. It
	// is printed only if no agent answers.
	configErr error
	// pipedOptions has the credentials for an agent, if they come from a pipe, which can be read once.
	pipedOptions []api.Option
}

// Client returns a client for the agent that --addr, the environment or the configuration
// file names, in this order, or else for the agent of this host. The token in the
// configuration file is sent only to the agent that is found through that file.
func (l *Locator) Client(opts ...api.Option) (*api.Client, error) {
	addr := cmp.Or(l.Addr, l.envAddr())
	l.mu.Lock()
	defer l.mu.Unlock()
	files, authOpts, err := l.credentials()
	if err != nil {
		return nil, exit.With(exit.Config, err)
	}
	if addr == "" {
		cfg, err := l.readAgentConfig()
		if err != nil && l.Config != "" && !l.IgnoreBadConfig {
			return nil, exit.With(exit.Config, err) // the default agent may be another one
		}
		l.configErr = err
		if l.Environ.Get("PEER_HTTP_ADDR") == "none" {
			cfg.HTTP.Addr = "none"
		}
		addr = AgentAddr(cfg)
		// Where there is a unix socket, nobody needs the token of the file, and not every
		// system tells who listens at the agent's TCP address.
		hasSocket := cfg.HTTP.Socket != "none" && len(api.SocketDirs()) > 0
		if files.TokenFile == "" && !hasSocket {
			authOpts = append(authOpts, fallbackTokenOptions(cfg.HTTP.TokenFile)...)
		}
	}
	c, err := api.NewClient(addr, append(authOpts, opts...)...)
	if err != nil {
		return nil, exit.Usagef("%v", err)
	}
	return c, nil
}

// credentials returns the files that the flags and the environment name, and what a client
// needs of them.
func (l *Locator) credentials() (files api.Credentials, authOpts []api.Option, err error) {
	files = api.CredentialsOf(l.Environ.Get)
	files.TokenFile = cmp.Or(l.Credentials.TokenFile, files.TokenFile)
	files.CAFile = cmp.Or(l.Credentials.CAFile, files.CAFile)
	files.CertFile = cmp.Or(l.Credentials.CertFile, files.CertFile)
	files.KeyFile = cmp.Or(l.Credentials.KeyFile, files.KeyFile)
	if l.pipedOptions != nil {
		return files, l.pipedOptions, nil
	}
	pipe := false
	for _, path := range []*string{&files.TokenFile, &files.CAFile, &files.CertFile, &files.KeyFile} {
		*path = expandStdin(*path)
		if fi, err := os.Stat(*path); err == nil && !fi.Mode().IsRegular() {
			pipe = true
		}
	}
	authOpts, err = files.Options()
	switch {
	case err != nil:
	case pipe:
		authOpts = slices.Clip(authOpts)
		l.pipedOptions = authOpts
	case l.OldToken && l.Credentials.TokenFile == "" && files.TokenFile != "":
		// The variable is the agent's setting too, and the agent may still have the old token.
		authOpts = append(authOpts, fallbackTokenOptions(files.TokenFile)...)
	}
	return files, authOpts, err
}

// fallbackTokenOptions returns the options to send the token in file, which the user did not choose,
// or none if it cannot be read.
func fallbackTokenOptions(file string) []api.Option {
	token, err := secret.Token(file)
	if err != nil {
		return nil
	}
	opts, _ := api.Credentials{TokenFile: file}.Options() // so that the client knows whose file it is
	return append(opts, api.WithSpareToken(token))
}

// dialUnixOnly dials unix sockets, and nothing else: anybody can listen at a TCP port.
func dialUnixOnly(ctx context.Context, network, addr string) (net.Conn, error) {
	if network != "unix" {
		return nil, &net.OpError{Op: "dial", Net: network, Err: errors.ErrUnsupported}
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// UnreadHint says why the agent's address may be another one, or nothing.
func (l *Locator) UnreadHint() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.configErr == nil {
		return ""
	}
	why, _, _ := strings.Cut(l.configErr.Error(), "\n")
	return "the settings may name another agent, but: " + why
}

// MeansThisHost reports whether addr, where no agent answers, stands for the agent of this
// host. --addr never does.
func (l *Locator) MeansThisHost(addr string) bool {
	if l.Addr != "" {
		return false
	}
	if u, err := url.Parse(addr); err == nil && strings.HasPrefix(addr, "http") && u.Host != "" {
		addr = net.JoinHostPort(u.Hostname(), "0")
	}
	host, _, _ := net.SplitHostPort(addr)
	hostname, _ := os.Hostname()
	return l.envAddr() == "" || strings.Contains(addr, "/") || strings.EqualFold(host, hostname) || OnThisHost(addr)
}
