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

// A Locator holds the flags and the environment that select the agent, the settings and Redis. Its
// methods are safe for concurrent use.
type Locator struct {
	Addr        string              // --addr
	ConfigFile  string              // --config
	Credentials api.Credentials     // --token-file, --ca-file, --cert-file and --key-file
	Flags       map[string][]string // the flags that override settings, keyed by flag name
	Environ     environ.List
	Out         *output.Printer // prints warnings

	IgnoreBadConfig bool // the command reports the errors in Config itself
	TokenMayBeStale bool // the agent may still have the token from before its file changed

	mu sync.Mutex // held while a client is created; guards the fields below
	// configErr is the error from reading the agent's address in the configuration file. It is
	// printed only if no agent answers.
	configErr error
	// pipedOptions caches credentials that come from a pipe, which can be read only once.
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
		return nil, exit.WithCode(exit.Config, err)
	}
	if addr == "" {
		cfg, err := l.readAgentConfig()
		if err != nil && l.ConfigFile != "" && !l.IgnoreBadConfig {
			return nil, exit.WithCode(exit.Config, err) // the default agent may be another one
		}
		l.configErr = err
		if l.Environ.Get("PEER_HTTP_ADDR") == "none" {
			cfg.HTTP.Addr = "none"
		}
		addr = AgentAddr(cfg)
		// Send the configured token only if there is no unix socket. The socket needs no token, and
		// not every system can tell which user listens at the agent's TCP address.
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

// credentials returns the credential files that the flags and the environment name, and the client
// options that use them.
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
	case l.TokenMayBeStale && l.Credentials.TokenFile == "" && files.TokenFile != "":
		// The variable is the agent's setting too, and the agent may still have the old token.
		authOpts = append(authOpts, fallbackTokenOptions(files.TokenFile)...)
	}
	return files, authOpts, err
}

// fallbackTokenOptions returns client options that send the token in file, but continue without it if
// the agent refuses it: the user did not choose this token. It returns nil if file is unreadable.
func fallbackTokenOptions(file string) []api.Option {
	token, err := secret.Token(file)
	if err != nil {
		return nil
	}
	opts, _ := api.Credentials{TokenFile: file}.Options() // these tell the client which file the token is from
	return append(opts, api.WithSpareToken(token))
}

// dialUnixOnly dials only unix sockets, because any local user can listen at a TCP port.
func dialUnixOnly(ctx context.Context, network, addr string) (net.Conn, error) {
	if network != "unix" {
		return nil, &net.OpError{Op: "dial", Net: network, Err: errors.ErrUnsupported}
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// ConfigErrorHint returns a hint for an unreachable agent if the configuration file, which may name
// another address, could not be read. Otherwise it returns "".
func (l *Locator) ConfigErrorHint() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.configErr == nil {
		return ""
	}
	why, _, _ := strings.Cut(l.configErr.Error(), "\n")
	return "the settings may name another agent, but: " + why
}

// IsLocalAgent reports whether the unreachable address addr refers to this host's own agent. An
// address given with --addr never counts as that.
func (l *Locator) IsLocalAgent(addr string) bool {
	if l.Addr != "" {
		return false
	}
	if u, err := url.Parse(addr); err == nil && strings.HasPrefix(addr, "http") && u.Host != "" {
		addr = net.JoinHostPort(u.Hostname(), "0")
	}
	host, _, _ := net.SplitHostPort(addr)
	hostname, _ := os.Hostname()
	return l.envAddr() == "" || strings.Contains(addr, "/") || strings.EqualFold(host, hostname) || IsLocalAddr(addr)
}
