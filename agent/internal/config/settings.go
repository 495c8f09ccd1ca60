package config

import (
	"strings"

	"github.com/peerhq/peer/lockclient"
)

// Setting describes one setting of the agent. It is a row of [Settings].
type Setting struct {
	Path       string // the key in peer.yaml, such as http.addr; its variable is PEER_HTTP_ADDR
	Flag       string // the flag of `peer agent` without the dashes, if there is one
	Help       string // one line; a word in backquotes is the placeholder for the value
	Default    string // the default value, as a person would write it
	UnsetHelp  string // describes the behavior without the setting, if there is no Default
	Example    string // the value that `peer config init` writes; if empty, Default
	Reloadable bool   // a reload applies the setting; otherwise it needs a restart
	WatchFile  bool   // the value is a file's path, and a reload also checks the file for changes

	// IsForClients is for an environment variable that clients read too. It reports whether a
	// value is meant only for clients, so that the agent must ignore it. It may be nil.
	IsForClients func(value string) bool
	// Check validates one value. It is called for each entry of a list or map. If it is nil,
	// every value is valid.
	Check func(value string) error
	// Overrides returns the paths of other settings that the value makes obsolete, as a
	// password in a URL does with a password file. If the value comes from a flag or variable, any
	// values that files gave those settings are discarded. They must come later in the struct. It
	// may be nil.
	Overrides func(value string) []string
	// Redact returns the value without its secrets, and whether it had any. A file with
	// secrets must be private. Nil: the value is never secret.
	Redact func(value string) (shown string, secret bool)
}

// Settings has every setting, in the order of documentation and of peer.yaml.
var Settings = []Setting{
	{Path: "name", Flag: "name", Help: "call this member `NAME`, unique in the cluster", UnsetHelp: "the host name", Example: "web-1", Check: checkMemberName},
	{Path: "cluster", Flag: "cluster", Help: "join the cluster with this `LABEL`, which keeps clusters apart", Default: "peer", Check: checkLabel},
	{Path: "tags", Flag: "tag", Help: "tag this member with `K=V`", Example: "{role: web, rack: r1}", Reloadable: true},
	{Path: "zone_tag", Help: "prefer members that have the same tag `NAME` as this one", UnsetHelp: "none", Example: "zone"},

	{Path: "bind", Flag: "bind", Help: "gossip at `HOST:PORT`, UDP and TCP", UnsetHelp: "127.0.0.1:7946; with a key 0.0.0.0:7946", Example: "0.0.0.0:7946", Check: checkBind},
	{Path: "advertise", Flag: "advertise", Help: "tell others to reach this member at `HOST[:PORT]`", UnsetHelp: "the address that leads to the seeds", Example: "10.0.0.1:7946", Check: checkAdvertise},
	{Path: "join", Flag: "join", Help: "join the cluster through `HOST[:PORT]`, and keep trying", Example: "[peer-1, peer-2]", Check: checkSeed, Reloadable: true},
	{Path: "alone_after", Flag: "alone-after", Help: "be ready alone if no other member is found within `DURATION`, and keep trying the seeds", UnsetHelp: "never", Example: "10s"},
	{Path: "ephemeral", Flag: "ephemeral", Help: "this name will not return: the cluster forgets it a minute after it has failed or left", Default: "false"},
	{Path: "encrypt_file", Flag: "encrypt-file", Help: "read the gossip key from `FILE` (see peer keygen)", Example: "/var/lib/peer/gossip.key", Check: checkKeyFile},
	{Path: "gossip_insecure", Flag: "gossip-insecure", Help: "allow bind beyond loopback without a key, on a network you trust", Default: "false"},
	{Path: "data_dir", Flag: "data-dir", Help: "remember all members in `DIR`, to find them again after a full outage without seeds", Example: "/var/lib/peer"},
	{Path: "forget_after", Help: "drop a member that has been gone for this `TIME`", Default: "72h"},
	{Path: "key_grace", Help: "for how long an old gossip key still lets absent members rejoin, a `TIME`", Default: "72h"},

	{Path: "http.addr", Flag: "http", Help: "local endpoint and page at `HOST:PORT`, or none", Default: "127.0.0.1:7980", Check: orNone(checkHostPort), IsForClients: isClientAddress},
	{Path: "http.socket", Flag: "socket", Help: "local endpoint at the unix socket `PATH` too, or none", UnsetHelp: "/run/peer/peer.sock, else peer.sock in $XDG_RUNTIME_DIR/peer or /tmp/peer-uidUID", Example: "/run/peer/peer.sock", Check: checkSocketPath},
	{Path: "http.token_file", Help: "token that requests over TCP need, in a private `FILE`", Example: "/etc/peer/http.token", Check: checkSecretFile, Reloadable: true, WatchFile: true},
	{Path: "http.allowed_hosts", Help: "further host `NAME` that requests may use, beside localhost and the address", Example: "[peer.example.net]", Check: checkAllowedHost, Reloadable: true},
	{Path: "http.insecure", Flag: "http-insecure", Help: "allow the endpoint beyond loopback without token and TLS, on a network you trust", Default: "false"},
	{Path: "http.pprof", Help: "serve Go's profiles to operators at the unix socket, under /debug/pprof/", Default: "false", Reloadable: true},
	{Path: "http.lock_waiters", Help: "how many clients may wait for a lock through this agent at one time, a `NUMBER`", Default: "1000", Check: checkWaiterLimit},
	{Path: "http.read_waiters", Help: "how many reads may wait for a change at one time, a `NUMBER`, for each of HTTP and Consul", Default: "10000", Check: checkWaiterLimit},
	{Path: "http.tls.cert_file", Help: "serve the endpoint over TLS with the certificate in `FILE`", Example: "/etc/peer/tls.crt", Check: checkReadable, Reloadable: true, WatchFile: true},
	{Path: "http.tls.key_file", Help: "the key of that certificate, in a private `FILE`", Example: "/etc/peer/tls.key", Check: checkSecretFile, Reloadable: true, WatchFile: true},
	{Path: "http.tls.client_ca_file", Help: "require client certificates that a CA in `FILE` has signed", Example: "/etc/peer/clients.pem", Check: checkReadable, Reloadable: true, WatchFile: true},

	{Path: "services", Help: "the services of this host; or use peer services register", Example: servicesExample, Reloadable: true},

	{Path: "dns.addr", Flag: "dns", Help: "answer DNS queries for members and services at `HOST:PORT`, such as 127.0.0.1:8600", UnsetHelp: "none", Example: "127.0.0.1:8600", Check: checkHostPort, Reloadable: true},
	{Path: "dns.domain", Help: "`NAME` that these names end in: web.service.peer, NAME.node.peer", Default: "peer", Check: checkDNSDomain, Reloadable: true},
	{Path: "dns.a_record_limit", Help: "put at most this `NUMBER` of addresses into a DNS answer; 0 means all", Default: "0", Check: checkNotNegative, Reloadable: true},
	{Path: "dns.insecure", Help: "allow DNS beyond loopback, on a network you trust", Default: "false", Reloadable: true},
	{Path: "consul.addr", Flag: "consul", Help: "answer Consul's API for registering and finding services at `HOST:PORT`, such as 127.0.0.1:8500", UnsetHelp: "none", Example: "127.0.0.1:8500", Check: checkHostPort},
	{Path: "consul.insecure", Help: "allow Consul's API beyond loopback, on a network you trust", Default: "false"},

	{Path: "redis.url", Flag: "redis", Help: "keep locks in Redis at `URL`; no password in it, see PEER_REDIS_URL", UnsetHelp: "no locks", Example: "redis://10.0.0.9:6379", Check: checkRedisURL, Overrides: overriddenByRedisURL, Redact: lockclient.RedactURL},
	{Path: "redis.username", Help: "user `NAME` to log in to Redis with", Example: "peer"},
	{Path: "redis.password_file", Help: "the Redis password, in a private `FILE`", Example: "/etc/peer/redis.password", Check: checkSecretFile},
	{Path: "redis.sentinel_password_file", Help: "the password of the Sentinels, in a private `FILE`", Example: "/etc/peer/sentinel.password", Check: checkSecretFile},
	{Path: "redis.prefix", Help: "`TEXT` that every key begins with", Default: "peer:", Check: checkRedisPrefix},
	{Path: "redis.wait_replicas", Flag: "wait-replicas", Help: "grant a lock only when `N` Redis replicas have it", Default: "0", Check: checkNotNegative},
	{Path: "redis.quiet_after_start", Help: "grant no locks for this `TIME` after Redis has started; use the same value on all hosts", Default: "0s"},
	{Path: "redis.history", Help: "record the runs of lock, elect and watch for peer history: `BOOL`, true or false", Default: "true", Check: oneOf("true", "false")},
	{Path: "redis.tls.ca_file", Help: "CA of the Redis server's certificate, for a rediss:// URL, in `FILE`", UnsetHelp: "the system's authorities", Example: "/etc/peer/redis-ca.pem", Check: checkReadable},
	{Path: "redis.tls.cert_file", Help: "client certificate in `FILE`, if Redis requires one", Example: "/etc/peer/redis.crt", Check: checkReadable},
	{Path: "redis.tls.key_file", Help: "the key of that certificate, in a private `FILE`", Example: "/etc/peer/redis.key", Check: checkSecretFile},
	{Path: "redis.tls.server_name", Help: "`NAME` in the certificate of every Redis server, for a Cluster that announces IP addresses", UnsetHelp: "the host that is dialled", Example: "redis.example.com", Check: checkServerName},

	{Path: "ready.require_redis", Help: "report not ready while Redis is down", Default: "false", Reloadable: true},

	{Path: "access.operator_group", Help: "members of `GROUP` may do everything at the unix socket, as root and the agent's own user", UnsetHelp: "none", Example: "peer", Check: checkGroup, Reloadable: true},
	{Path: "access.user_group", Help: "only members of `GROUP` may take locks and register services", UnsetHelp: "everybody", Example: "deploy", Check: checkGroup, Reloadable: true},

	{Path: "log.level", Flag: "log-level", Help: "log at `LEVEL`: trace, debug, info, warn or error", Default: "info", Check: oneOf("trace", "debug", "info", "warn", "error"), Reloadable: true},
	{Path: "log.format", Flag: "log-format", Help: "log as `FORMAT`: text or json", Default: "text", Check: oneOf("text", "json")},
}

const servicesExample = `
  - name: web                # web.service.peer, peer next web
    id: web-1                # if this host runs several of that name; default: the name
    port: 8080
    addr: 10.0.1.1           # default: this host's own address
    local: false             # true: for programs on this host only, also at 127.0.0.1
    tags: [v2, traefik.enable=true]
    weight: 1                # 1 to 1000: its share of the requests
    meta: {path: /metrics}   # free text for clients
    check:                   # one of http, tcp, grpc, ttl; default: none, always healthy
      http: http://127.0.0.1:8080/healthz
      interval: 10s
      timeout: 5s
      rise: 2                # good results in a row that put it in rotation; omit for a quicker return
      fall: 3                # bad results in a row that take it out
    checks: []               # further checks; the worst result counts`

// findSetting returns the entry of Settings with the given path, or nil.
func findSetting(path string) *Setting {
	for i := range Settings {
		if Settings[i].Path == path {
			return &Settings[i]
		}
	}
	return nil
}

// Variable returns the name of the setting's environment variable.
func (s Setting) Variable() string {
	return "PEER_" + strings.ToUpper(strings.ReplaceAll(s.Path, ".", "_"))
}

// Usage returns Help followed by the default.
func (s Setting) Usage() string {
	if s.UnsetHelp == "" && (s.Default == "" || s.Default == "false") {
		return s.Help
	}
	return s.Help + " (default: " + s.UnsetHelp + s.Default + ")"
}

// redacted returns a value without its secrets.
func (s Setting) redacted(value string) string {
	if s.Redact == nil {
		return value
	}
	shown, _ := s.Redact(value)
	return shown
}
