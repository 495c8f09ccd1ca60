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
	// SecretFile is true if the value is the path of a file with a secret.
	SecretFile bool
}

// Settings has every setting, in the order of documentation and of peer.yaml.
var Settings = []Setting{
	{
		Path: "name", Flag: "name", Help: "use `NAME` as this member's name, which must be unique in the cluster",
		UnsetHelp: "the host name", Example: "web-1", Check: checkMemberName,
	},
	{Path: "cluster", Flag: "cluster", Help: "only join members that have the same cluster `LABEL`", Default: "peer", Check: checkLabel},
	{Path: "tags", Flag: "tag", Help: "tag this member with `K=V`", Example: "{role: web, rack: r1}", Reloadable: true},
	{Path: "zone_tag", Help: "read each member's zone from the tag `NAME`, and prefer instances in this member's zone", UnsetHelp: "none", Example: "zone"},

	{
		Path: "bind", Flag: "bind", Help: "listen for gossip at `HOST:PORT`, over UDP and TCP",
		UnsetHelp: "127.0.0.1:7946; with a key 0.0.0.0:7946", Example: "0.0.0.0:7946", Check: checkBind,
	},
	{
		Path: "advertise", Flag: "advertise", Help: "tell others to reach this member at `HOST[:PORT]`",
		UnsetHelp: "the address used to reach the seeds", Example: "10.0.0.1:7946", Check: checkAdvertise,
	},
	{
		Path: "join", Flag: "join", Help: "join through the seed (another agent) at `HOST[:PORT]`, retrying until it responds",
		Example: "[peer-1, peer-2]", Check: checkSeed, Reloadable: true,
	},
	{
		Path: "alone_after", Flag: "alone-after",
		Help: "report ready after `DURATION` even if no other member is found; keep trying the seeds", UnsetHelp: "never", Example: "10s",
	},
	{Path: "ephemeral", Flag: "ephemeral", Help: "have the cluster forget this member a minute after it fails or leaves", Default: "false"},
	{
		Path: "encrypt_file", Flag: "encrypt-file", Help: "read the gossip key from `FILE` (see peer keygen)",
		Example: "/var/lib/peer/gossip.key", Check: checkKeyFile, SecretFile: true,
	},
	{Path: "gossip_insecure", Flag: "gossip-insecure", Help: "allow gossip without a key, also beyond loopback, on a network you trust", Default: "false"},
	{
		Path: "data_dir", Flag: "data-dir",
		Help:      "keep members, services, tags and drains in `DIR` across restarts; none keeps nothing",
		UnsetHelp: "below ~/.local/state/peer, without the members", Example: "/var/lib/peer",
	},
	{Path: "forget_after", Help: "how long (`TIME`) to remember a member that has failed or left", Default: "72h"},
	{Path: "key_grace", Help: "how long (`TIME`) to accept the old key after a key rotation, so that absent members can rejoin", Default: "72h"},

	{
		Path: "http.addr", Flag: "http", Help: "serve the HTTP API and status page at `HOST:PORT`; none turns this off",
		Default: "127.0.0.1:7980", Check: orNone(hostPort(7980)), IsForClients: isClientAddress,
	},
	{
		Path: "http.socket", Flag: "socket", Help: "also serve the HTTP API on the unix socket `PATH`; none turns this off",
		UnsetHelp: "/run/peer/peer.sock, else peer.sock in $XDG_RUNTIME_DIR/peer or /tmp/peer-uidUID", Example: "/run/peer/peer.sock", Check: checkSocketPath,
	},
	{
		Path: "http.token_file", Help: "read a token from this private `FILE`, and require TCP clients to send it",
		Example: "/etc/peer/http.token", Check: checkSecretFile, SecretFile: true, Reloadable: true, WatchFile: true,
	},
	{
		Path: "http.allowed_hosts", Help: "accept requests for this host `NAME`, in addition to localhost and the agent's address",
		Example: "[peer.example.net]", Check: checkAllowedHost, Reloadable: true,
	},
	{
		Path: "http.insecure", Flag: "http-insecure",
		Help: "allow HTTP on a non-loopback address without requiring a token or TLS, on a network you trust", Default: "false",
	},
	{Path: "http.pprof", Help: "serve Go profiles to operators on the unix socket, under /debug/pprof/", Default: "false", Reloadable: true},
	{Path: "http.lock_waiters", Help: "maximum `NUMBER` of clients that can wait for locks through this agent", Default: "1000", Check: checkWaiterLimit},
	{
		Path: "http.read_waiters", Help: "maximum `NUMBER` of blocking reads, counted separately for the HTTP API and the Consul API",
		Default: "10000", Check: checkWaiterLimit,
	},
	{
		Path: "http.tls.cert_file", Help: "serve the HTTP API over TLS with the certificate in `FILE`",
		Example: "/etc/peer/tls.crt", Check: checkReadable, Reloadable: true, WatchFile: true,
	},
	{
		Path: "http.tls.key_file", Help: "read the server certificate's key from this private `FILE`",
		Example: "/etc/peer/tls.key", Check: checkSecretFile, SecretFile: true, Reloadable: true, WatchFile: true,
	},
	{
		Path: "http.tls.client_ca_file", Help: "require client certificates signed by a CA in `FILE`",
		Example: "/etc/peer/clients.pem", Check: checkReadable, Reloadable: true, WatchFile: true,
	},

	{Path: "services", Help: "the services on this host; you can also add them with peer services register", Example: servicesExample, Reloadable: true},

	{
		Path: "dns.addr", Flag: "dns", Help: "answer DNS queries for members and services at `HOST:PORT`, such as 127.0.0.1:8600",
		UnsetHelp: "none", Example: "127.0.0.1:8600", Check: hostPort(8600), Reloadable: true,
	},
	{
		Path: "dns.domain", Help: "serve DNS names under the domain `NAME`, as in web.service.peer and web-1.node.peer",
		Default: "peer", Check: checkDNSDomain, Reloadable: true,
	},
	{
		Path: "dns.a_record_limit", Help: "maximum `NUMBER` of addresses in a DNS response; 0 means no limit",
		Default: "0", Check: checkNotNegative, Reloadable: true,
	},
	{Path: "dns.insecure", Help: "allow DNS on a non-loopback address, on a network you trust", Default: "false", Reloadable: true},
	{
		Path: "consul.addr", Flag: "consul", Help: "serve Consul's service registration and discovery API at `HOST:PORT`, such as 127.0.0.1:8500",
		UnsetHelp: "none", Example: "127.0.0.1:8500", Check: hostPort(8500),
	},
	{Path: "consul.insecure", Help: "allow the Consul API on a non-loopback address, on a network you trust", Default: "false"},

	{
		Path: "metrics.addr", Help: "serve only /metrics, /livez and /readyz at `HOST:PORT`, to anyone, without a token or TLS",
		UnsetHelp: "none", Example: "0.0.0.0:7981", Check: hostPort(7981),
	},

	{
		Path: "redis.url", Flag: "redis", Help: "store locks in Redis at `URL`; use PEER_REDIS_URL if it contains a password", UnsetHelp: "no locks",
		Example: "redis://10.0.0.9:6379", Check: checkRedisURL, Overrides: overriddenByRedisURL, Redact: lockclient.RedactURL,
	},
	{Path: "redis.username", Help: "log in to Redis as the user `NAME`", Example: "peer"},
	{Path: "redis.password_file", Help: "read the Redis password from this private `FILE`", Example: "/etc/peer/redis.password", Check: checkSecretFile, SecretFile: true},
	{
		Path: "redis.sentinel_password_file", Help: "read the Sentinel password from this private `FILE`",
		Example: "/etc/peer/sentinel.password", Check: checkSecretFile, SecretFile: true,
	},
	{Path: "redis.prefix", Help: "prefix every Redis key with `TEXT`", Default: "peer:", Check: checkRedisPrefix},
	{
		Path: "redis.majority_of",
		Help: "count `N` Redis servers, primary included; 0 means 3 with Sentinel, and otherwise 1", Default: "0", Check: checkNotNegative,
	},
	{Path: "redis.allow_two_holders", Help: "grant locks even where a failover, restart or eviction can give them to two holders", Default: "false"},
	{Path: "redis.wait_replicas", Flag: "wait-replicas", Help: "grant a lock only when `N` Redis replicas have it", Default: "0", Check: checkNotNegative},
	{
		Path: "redis.quiet_after_start",
		Help: "how long (`TIME`) to wait before granting locks after Redis starts; use the same value on all hosts", Default: "0s",
	},
	{
		Path: "redis.history", Help: "record each run of peer lock, job, elect and watch in the history (`BOOL`: true or false)",
		Default: "true", Check: oneOf("true", "false"),
	},
	{
		Path: "redis.tls.ca_file", Help: "verify the Redis server's certificate with the CA in `FILE`, for a rediss:// URL",
		UnsetHelp: "the system's CAs", Example: "/etc/peer/redis-ca.pem", Check: checkReadable,
	},
	{Path: "redis.tls.cert_file", Help: "use the client certificate in `FILE`, if Redis requires one", Example: "/etc/peer/redis.crt", Check: checkReadable},
	{Path: "redis.tls.key_file", Help: "read the client certificate's key from this private `FILE`", Example: "/etc/peer/redis.key", Check: checkSecretFile, SecretFile: true},
	{
		Path: "redis.tls.server_name", Help: "expect `NAME` in every Redis server's certificate, for a Cluster that announces IP addresses",
		UnsetHelp: "the host that peer connects to", Example: "redis.example.com", Check: checkServerName,
	},

	{Path: "ready.require_redis", Help: "report not ready while Redis is down", Default: "false", Reloadable: true},

	{
		Path: "access.operator_group", Help: "give members of `GROUP` full access on the unix socket, like root and the agent's own user",
		UnsetHelp: "none", Example: "peer", Check: checkGroup, Reloadable: true,
	},
	{
		Path: "access.user_group", Help: "only members of `GROUP` may take locks through the agent and register services",
		UnsetHelp: "everybody", Example: "deploy", Check: checkGroup, Reloadable: true,
	},

	{
		Path: "log.level", Flag: "log-level", Help: "log at `LEVEL`: trace, debug, info, warn or error",
		Default: "info", Check: oneOf("trace", "debug", "info", "warn", "error"), Reloadable: true,
	},
	{Path: "log.format", Flag: "log-format", Help: "log as `FORMAT`: text or json", Default: "text", Check: oneOf("text", "json")},
}

const servicesExample = `
  - name: web                # web.service.peer, peer next web
    id: web-1                # if this host runs several instances; default: the name
    port: 8080
    addr: 10.0.1.1           # default: this host's own address
    local: false             # true: for programs on this host only, also at 127.0.0.1
    tags: [v2, traefik.enable=true]
    weight: 1                # 1 to 1000: its share of the requests
    meta: {path: /metrics}   # free text for clients
    check:                   # one of http, tcp, grpc, ttl; default: only the port is watched
      http: http://127.0.0.1:8080/healthz
      interval: 10s
      timeout: 5s
      rise: 2                # consecutive passes to enter rotation; omit for faster recovery
      fall: 3                # consecutive failures to leave rotation; omit to notice crashes sooner
    checks: []               # additional checks; the worst result counts`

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
