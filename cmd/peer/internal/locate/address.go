package locate

import (
	"cmp"
	"context"
	"errors"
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
	"github.com/peerhq/peer/internal/base/neterr"
	"github.com/peerhq/peer/internal/base/restart"
)

// envAddr returns the agent's address from the environment, or "". The same variables also
// configure the agent, so they may hold a listen address rather than a URL.
func (l *Locator) envAddr() string {
	cfg := agent.Config{Name: l.Environ.Get("PEER_NAME")}
	cfg.HTTP.Addr = l.Environ.Get("PEER_HTTP_ADDR")
	cfg.HTTP.Socket = l.Environ.Get("PEER_HTTP_SOCKET")
	cfg.HTTP.TLS.CertFile = l.Environ.Get("PEER_HTTP_TLS_CERT_FILE")
	switch addr := cfg.HTTP.Addr; {
	case addr == "" || addr == "none":
		return socketAddr(cfg.HTTP.Socket)
	case cfg.HTTP.TLS.CertFile == "" || strings.Contains(addr, "/"):
		return addr
	case !IsLocalAddr(addr):
		return "https://" + addr
	default:
		// A local address with a server certificate means that this is the agent's own
		// environment, as in a container. Prefer the agent's configured socket or TCP address.
		// AgentAddr is empty if both are the defaults; then look for the agent at its default
		// sockets, which need no token. If it answers at none of them, use addr with TLS.
		return cmp.Or(AgentAddr(cfg), findAgent(cfg, defaultSockets(cfg.Name)), "https://"+addr)
	}
}

// IsLocalAddr reports whether addr, a HOST:PORT, certainly refers to this host. It resolves no names.
func IsLocalAddr(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	local := host == "" || host == "localhost" || ip.IsLoopback() || ip.IsUnspecified()
	if err == nil && local {
		return true
	}
	own, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip)
	})
}

// socketAddr converts the setting http.socket to a unix:// address, or to "" if it is not a path.
func socketAddr(socket string) string {
	if socket == "" || socket == agent.SocketAuto || socket == "none" {
		return ""
	}
	return "unix://" + socket
}

// readAgentConfig reads the configuration file of this host's agent, for the settings that a
// client needs. Without a file it returns a zero Config.
func (l *Locator) readAgentConfig() (agent.Config, error) {
	path, optional := l.configPath()
	src := agent.Sources{File: path, Optional: optional}
	return agent.ReadConfigFor(src, "name", "http.addr", "http.socket", "http.token_file", "http.tls")
}

// AgentAddr returns the preferred address of the agent that cfg configures: its unix socket, which
// needs no token, or else its TCP address. An empty result means that the client should try its
// default addresses. If http.addr is "none", the result is always a socket, because the default TCP
// port may then belong to another user's process.
func AgentAddr(cfg agent.Config) string {
	addr := tcpAddr(cfg)
	sockets := defaultSockets(cfg.Name)
	port := cmp.Or(addr, api.DefaultAddr)
	// Any user may have taken the default port of a stopped agent.
	configured := addr != "" || socketAddr(cfg.HTTP.Socket) != "" // otherwise api.Client checks this itself
	if configured && port == api.DefaultAddr && cfg.HTTP.Socket != "none" && isStopped(cfg) {
		addr = ""
		port = ""
	}
	if cfg.HTTP.Addr == "none" && len(sockets) > 0 {
		existing := slices.IndexFunc(sockets, func(s string) bool {
			_, err := os.Stat(strings.TrimPrefix(s, "unix://"))
			return err == nil
		})
		addr = sockets[max(0, existing)] // the first socket if none exists
	}
	if socket := socketAddr(cfg.HTTP.Socket); socket != "" {
		if _, err := os.Stat(cfg.HTTP.Socket); errors.Is(err, fs.ErrNotExist) {
			// The agent that runs may have started before http.socket was changed.
			if port != "" && cfg.HTTP.Addr != "none" {
				sockets = append(sockets, port)
			}
			return cmp.Or(findAgent(cfg, sockets), socket)
		}
		return socket
	}
	customized := addr != "" || cfg.Name != ""
	if customized && cfg.HTTP.Socket != "none" {
		return cmp.Or(findAgent(cfg, sockets), addr)
	}
	return addr
}

// isStopped reports whether an agent has served at the system's socket, or at the one that cfg names,
// but no longer does.
func isStopped(cfg agent.Config) bool {
	var paths []string
	if dirs := api.SocketDirs(); len(dirs) > 0 {
		paths = append(paths, filepath.Join(dirs[0], "peer.sock"))
	}
	if socketAddr(cfg.HTTP.Socket) != "" {
		paths = append(paths, cfg.HTTP.Socket)
	}
	return slices.ContainsFunc(paths, func(path string) bool { return restart.IsStopped(path, tryDial(path)) })
}

// tryDial returns the result of connecting to the unix socket at path.
func tryDial(path string) error {
	conn, err := net.Dial("unix", path)
	if err == nil {
		conn.Close()
	}
	return err
}

// tcpAddr returns the TCP address at which this host reaches the agent that cfg configures. It
// returns "" if the agent uses the default address or does not listen on TCP.
func tcpAddr(cfg agent.Config) string {
	addr := cfg.HTTP.Addr
	if addr == "" || addr == "none" || addr == api.DefaultAddr {
		return ""
	}
	if host, port, err := net.SplitHostPort(addr); err == nil {
		ip, err := netip.ParseAddr(host)
		unspecified := err == nil && ip.IsUnspecified()
		if host == "" || unspecified {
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
		for _, file := range []string{"peer", url.PathEscape(nameOrHostname(name))} {
			addrs = append(addrs, socketAddr(filepath.Join(dir, file+".sock")))
		}
	}
	return addrs
}

// findAgent returns the first of addrs at which the agent that cfg configures answers, or "". It
// compares the agent's name, because other agents on this host may answer there too.
func findAgent(cfg agent.Config, addrs []string) string {
	for _, addr := range addrs {
		c, err := api.NewClient(addr, api.WithTimeout(time.Second))
		if err != nil {
			continue
		}
		t, err := c.Tags(context.Background())
		c.Close()
		if err == nil && t.Node == nameOrHostname(cfg.Name) {
			return addr
		}
	}
	return ""
}

// DeniedSocketHint returns a hint for an "agent unreachable" error if Client chose the configured port
// and this process may not open a default socket. Otherwise it returns "".
func (l *Locator) DeniedSocketHint() string {
	l.mu.Lock()
	sockets := l.triedSockets
	l.mu.Unlock()
	for _, addr := range sockets {
		path := strings.TrimPrefix(addr, "unix://")
		if _, err := os.Stat(filepath.Dir(path)); err != nil {
			continue // for example in another user's HOME
		}
		if neterr.DeniedSocket(tryDial(path)) {
			return "the agent may be running, but " + path + " cannot be opened (permission denied): " + neterr.DeniedSocketFix
		}
	}
	return ""
}

// nameOrHostname returns name, or the hostname, which is an agent's default name.
func nameOrHostname(name string) string {
	if name == "" {
		name, _ = os.Hostname()
	}
	return name
}
