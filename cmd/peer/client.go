package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/secret"
	"github.com/urfave/cli/v2"
)

// clientFlags returns the flags of every verb that sends requests to an agent, and more.
func clientFlags(more ...cli.Flag) []cli.Flag {
	return append(more,
		&cli.StringFlag{Name: "addr", Usage: "ask the agent at `ADDR`: HOST:PORT, http(s)://HOST:PORT or unix:///PATH (default: this host's, at its unix socket or 127.0.0.1:7980) [$PEER_HTTP_ADDR]"},
		&cli.StringFlag{Name: "token-file", Usage: "send the agent the token in `FILE` [$" + api.EnvTokenFile + "]"},
		&cli.StringFlag{Name: "ca-file", Usage: "trust agents with a certificate of the CA in `FILE` [$" + api.EnvCAFile + "]"},
		&cli.StringFlag{Name: "cert-file", Usage: "use the client certificate in `FILE` [$" + api.EnvCertFile + "]"},
		&cli.StringFlag{Name: "key-file", Usage: "the key of that certificate is in `FILE` [$" + api.EnvKeyFile + "]"},
	)
}

// client returns a client for the agent that --addr, the environment or the configuration
// file names, in this order, or else for the agent of this host. The token in the
// configuration file is sent only to the agent that is found through that file.
func (inv *invocation) client(opts ...api.Option) (*api.Client, error) {
	addr := cmp.Or(inv.flag("addr"), inv.envAddr())
	inv.finding.Lock()
	defer inv.finding.Unlock()
	files, shown, err := inv.credentials()
	if err != nil {
		return nil, withCode(exitConfig, err)
	}
	if addr == "" {
		cfg, err := inv.agentFile(inv.flag("config"))
		if err != nil && inv.flag("config") != "" && !inv.verb.diagnoses {
			return nil, withCode(exitConfig, err) // the default agent may be another one
		}
		inv.unread = err
		if inv.env("PEER_HTTP_ADDR") == "none" {
			cfg.HTTP.Addr = "none"
		}
		addr = agentAddr(cfg)
		// Where there is a unix socket, nobody needs the token of the file. Another user may
		// listen at the agent's TCP address while the agent is down, and would get it.
		socket := cfg.HTTP.Socket != "none" && len(api.SocketDirs()) > 0
		if files.TokenFile == "" && !socket {
			if token, err := secret.Token(cfg.HTTP.TokenFile); err == nil {
				shown = append(shown, api.WithSpareToken(token))
			}
		}
	}
	c, err := api.NewClient(addr, append(shown, opts...)...)
	if err != nil {
		return nil, inv.usage("%v", err)
	}
	return c, nil
}

// credentials returns the files that the flags and the environment name, and what a client
// needs of them.
func (inv *invocation) credentials() (files api.Credentials, shown []api.Option, err error) {
	files = api.CredentialsOf(inv.env)
	files.TokenFile = cmp.Or(inv.flag("token-file"), files.TokenFile)
	files.CAFile = cmp.Or(inv.flag("ca-file"), files.CAFile)
	files.CertFile = cmp.Or(inv.flag("cert-file"), files.CertFile)
	files.KeyFile = cmp.Or(inv.flag("key-file"), files.KeyFile)
	if inv.piped != nil {
		return files, inv.piped, nil
	}
	pipe := false
	for _, path := range []*string{&files.TokenFile, &files.CAFile, &files.CertFile, &files.KeyFile} {
		*path = readFrom(*path)
		if fi, err := os.Stat(*path); err == nil && !fi.Mode().IsRegular() {
			pipe = true
		}
	}
	shown, err = files.Options()
	switch {
	case err != nil:
	case pipe:
		shown = slices.Clip(shown)
		inv.piped = shown
	case inv.verb.name == "reload" && !inv.has("token-file") && files.TokenFile != "":
		// The variable is the agent's setting too, and the agent may still have the old token.
		token, _ := secret.Token(files.TokenFile)
		shown = append(shown, api.WithSpareToken(token))
	}
	return files, shown, err
}

// dialUnixOnly dials unix sockets, and nothing else: anybody can listen at a TCP port.
func dialUnixOnly(ctx context.Context, network, addr string) (net.Conn, error) {
	if network != "unix" {
		return nil, &net.OpError{Op: "dial", Net: network, Err: errors.ErrUnsupported}
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// ask sends a request to the agent, with send as JSON unless it is nil. It decodes the
// answer into doc, and also returns it unchanged.
func (inv *invocation) ask(method, path string, query url.Values, send, doc any) ([]byte, error) {
	c, err := inv.client()
	if err != nil {
		return nil, err
	}
	var raw []byte
	if send != nil {
		if raw, err = json.Marshal(send); err != nil {
			return nil, err
		}
	}
	body, err := c.Raw(inv, method, path, query, raw)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(body, doc); err != nil {
		return nil, fmt.Errorf("read the agent's answer: %w", err)
	}
	return body, nil
}

// envAddr returns the agent's address in the environment, or "". The agent reads the same
// variables as its settings.
func (p *program) envAddr() string {
	cfg := agent.Config{Name: p.env("PEER_NAME")}
	cfg.HTTP.Addr, cfg.HTTP.Socket = p.env("PEER_HTTP_ADDR"), p.env("PEER_HTTP_SOCKET")
	cfg.HTTP.TLS.CertFile = p.env("PEER_HTTP_TLS_CERT_FILE")
	switch addr := cfg.HTTP.Addr; {
	case addr == "" || addr == "none":
		return socketAddr(cfg.HTTP.Socket)
	case cfg.HTTP.TLS.CertFile == "" || strings.Contains(addr, "/"):
		return addr
	case !onThisHost(addr):
		return "https://" + addr
	default: // the agent's own environment, as in a container
		return cmp.Or(agentAddr(cfg), find(cfg, defaultSockets(cfg.Name)), "https://"+addr)
	}
}

// onThisHost reports whether the host in addr, HOST:PORT, is this one for sure.
func onThisHost(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	if err == nil && (host == "" || host == "localhost" || ip.IsLoopback() || ip.IsUnspecified()) {
		return true
	}
	own, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip)
	})
}

// socketAddr returns the address of an agent with that http.socket, or "" if it names no
// path.
func socketAddr(socket string) string {
	if socket == "" || socket == agent.SocketAuto || socket == "none" {
		return ""
	}
	return "unix://" + socket
}

// agentFile reads the configuration file of this host's agent, for the settings that a
// client needs. flag is the value of --config. Without a file it returns a zero Config.
func (p *program) agentFile(flag string) (agent.Config, error) {
	path, optional := p.configPath(flag)
	return agent.ReadConfig(agent.Sources{File: path, Optional: optional})
}

// agentAddr returns the best address of the agent with that configuration: its socket,
// which needs no token, or else its TCP address. It returns "" for the default addresses.
// With http.addr none it returns a socket in any case: another user may listen at the port.
func agentAddr(cfg agent.Config) string {
	addr, sockets := tcpAddr(cfg), defaultSockets(cfg.Name)
	if cfg.HTTP.Addr == "none" && len(sockets) > 0 {
		addr = sockets[max(0, slices.IndexFunc(sockets, func(s string) bool {
			_, err := os.Stat(strings.TrimPrefix(s, "unix://"))
			return err == nil
		}))]
	}
	if socket := socketAddr(cfg.HTTP.Socket); socket != "" {
		if _, err := os.Stat(cfg.HTTP.Socket); errors.Is(err, fs.ErrNotExist) {
			// The agent that runs may have started before http.socket was changed.
			return cmp.Or(find(cfg, append(sockets, cmp.Or(addr, api.DefaultAddr))), socket)
		}
		return socket
	}
	if (addr != "" || cfg.Name != "") && cfg.HTTP.Socket != "none" {
		return cmp.Or(find(cfg, sockets), addr)
	}
	return addr
}

// tcpAddr returns the TCP address at which this host reaches the agent with that
// configuration, or "" if it has the default one or none.
func tcpAddr(cfg agent.Config) string {
	addr := cfg.HTTP.Addr
	if addr == "" || addr == "none" || addr == api.DefaultAddr {
		return ""
	}
	if host, port, err := net.SplitHostPort(addr); err == nil {
		if ip, err := netip.ParseAddr(host); host == "" || (err == nil && ip.IsUnspecified()) {
			addr = net.JoinHostPort("127.0.0.1", port)
		}
	}
	if cfg.HTTP.TLS.CertFile != "" {
		return "https://" + addr
	}
	return addr
}

// defaultSockets returns the addresses at which the agent called name may have its default
// socket.
func defaultSockets(name string) (addrs []string) {
	for _, dir := range api.SocketDirs() {
		for _, file := range []string{"peer", url.PathEscape(nameOr(name))} {
			addrs = append(addrs, socketAddr(filepath.Join(dir, file+".sock")))
		}
	}
	return addrs
}

// find returns the first of addrs at which the agent with that configuration answers, or "".
// Other agents of this host may answer there, too.
func find(cfg agent.Config, addrs []string) string {
	for _, addr := range addrs {
		c, err := api.NewClient(addr, api.WithTimeout(time.Second))
		if err != nil {
			continue
		}
		t, err := c.Tags(context.Background())
		c.Close()
		if err == nil && t.Node == nameOr(cfg.Name) {
			return addr
		}
	}
	return ""
}

// nameOr returns the name of an agent with that name in its settings.
func nameOr(name string) string {
	if name == "" {
		name, _ = os.Hostname()
	}
	return name
}
