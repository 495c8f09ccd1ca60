package agent

import (
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/warning"
)

// exposureWarnings says what http.insecure allows other hosts to do. addr is the endpoint's TCP
// address, or "".
func exposureWarnings(c *Config, addr string) []api.Warning {
	if !c.HTTP.Insecure || addr == "" || isLoopbackAddr(addr) {
		return nil
	}
	w := api.Warning{Code: warning.HTTPInsecure, Fix: "set http.token_file and http.tls, or listen on 127.0.0.1"}
	who := "anyone who can connect to " + addr
	if c.HTTP.TLS.ClientCAFile != "" {
		who += " with a client certificate"
	}
	hasToken := c.HTTP.TokenFile != ""
	switch {
	case hasToken && c.HTTP.TLS.CertFile != "":
		return nil // http.insecure has no effect
	case hasToken:
		w.Text = "anyone who can read the traffic to " + addr + " can copy the token and control this agent"
		w.Fix = "set http.tls, or listen on 127.0.0.1"
	case c.Access.UserGroup != "":
		w.Text = who + " can read this agent's members, services, locks and events"
		w.Fix += "; if only Prometheus needs access, use metrics.addr"
	default:
		w.Text = who + " can control this agent"
	}
	return []api.Warning{w}
}

// consulExposureWarnings says what other hosts can do at the Consul API besides reading, which
// consul.insecure has allowed explicitly.
func consulExposureWarnings(c *Config) []api.Warning {
	addr := c.Consul.Addr
	if !c.Consul.Insecure || addr == "" || addr == "none" || isLoopbackAddr(addr) {
		return nil
	}
	w := api.Warning{Code: warning.HTTPInsecure, Fix: "restrict that port with a firewall, or set consul.addr to 127.0.0.1"}
	switch {
	case c.HTTP.TokenFile != "":
		w.Text = "anyone who can read the traffic to the Consul API at " + addr + " can copy the token and control this agent"
	case c.HTTP.Insecure && c.Access.UserGroup == "":
		w.Text = "anyone who can connect to the Consul API at " + addr + " can register and remove services"
	default:
		return nil
	}
	return []api.Warning{w}
}
