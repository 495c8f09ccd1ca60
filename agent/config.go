package agent

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/config"
	"github.com/peerhq/peer/agent/internal/endpoint"
	"github.com/peerhq/peer/agent/internal/registry"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/naming"
	"github.com/peerhq/peer/internal/base/secret"
	"github.com/peerhq/peer/lockclient"
)

// Config configures an agent. Its YAML form is peer.yaml.
type Config struct {
	Name        string            `yaml:"name"`         // default: the host name
	Bind        string            `yaml:"bind"`         // gossip HOST:PORT; default 0.0.0.0:7946 with a key, 127.0.0.1:7946 without
	Advertise   string            `yaml:"advertise"`    // address that other members use; default: found from bind and the routes
	HTTP        HTTPConfig        `yaml:"http"`         // the local endpoint
	Join        []string          `yaml:"join"`         // seed addresses
	Cluster     string            `yaml:"cluster"`      // label that keeps clusters apart; default "peer"
	DataDir     string            `yaml:"data_dir"`     // keeps state over a restart; "none" keeps nothing; default: see UserDefaults
	EncryptFile string            `yaml:"encrypt_file"` // gossip keys, one base64 line each, first is primary
	Insecure    bool              `yaml:"gossip_insecure"`
	ForgetAfter time.Duration     `yaml:"forget_after"` // how long failed members are remembered; default 72h
	KeyGrace    time.Duration     `yaml:"key_grace"`    // how long an old gossip key still lets absent members rejoin; default 72h
	AloneAfter  time.Duration     `yaml:"alone_after"`  // when an agent that finds no other member is ready as a cluster of one; default: never
	Ephemeral   bool              `yaml:"ephemeral"`    // the name will not return: all forget it a minute after it has failed or left
	Redis       RedisConfig       `yaml:"redis"`
	Tags        map[string]string `yaml:"tags"`
	Services    []ServiceConfig   `yaml:"services"` // of this host
	ZoneTag     string            `yaml:"zone_tag"` // name of a tag; peers with the same value as this one are preferred; default: none
	DNS         DNSConfig         `yaml:"dns"`
	Consul      ConsulConfig      `yaml:"consul"`
	Metrics     MetricsConfig     `yaml:"metrics"`
	Log         LogConfig         `yaml:"log"`
	Ready       ReadyConfig       `yaml:"ready"`
	Access      AccessConfig      `yaml:"access"`

	Mode    api.Mode `yaml:"-"` // default api.ModeAgent
	Version string   `yaml:"-"` // of the binary
	Seams   Seams    `yaml:"-"`
	// UserDefaults adds two defaults of `peer agent`. Without DataDir, the agent stores its services,
	// tags and drains below XDG_STATE_HOME. Without EncryptFile and Insecure, it encrypts gossip with a
	// key that only this user's agents on this host share. Default: nothing is stored or encrypted.
	UserDefaults bool `yaml:"-"`
	// Reload reads the settings again, for Agent.Reload. Load sets it. Default: the
	// settings cannot be reloaded.
	Reload func() (Config, error) `yaml:"-"`
	// origins says where Load found the settings; nil if Load did not make this Config.
	origins  config.Origins    `yaml:"-"`
	warnings []*config.Warning `yaml:"-"`
}

// HTTPConfig is the local endpoint.
type HTTPConfig struct {
	Addr         string   `yaml:"addr"`          // HOST:PORT; default 127.0.0.1:7980, "none" for no TCP listener
	Socket       string   `yaml:"socket"`        // path of a unix socket, SocketAuto or "none"; default none
	TokenFile    string   `yaml:"token_file"`    // bearer token, in a file that only its owner can read
	AllowedHosts []string `yaml:"allowed_hosts"` // further hosts that the Host header may name, besides localhost and Addr
	Insecure     bool     `yaml:"insecure"`      // allows an address beyond loopback without token and TLS
	Pprof        bool     `yaml:"pprof"`         // serves /debug/pprof/ at the unix socket
	LockWaiters  int      `yaml:"lock_waiters"`  // how many clients may wait for a lock at one time; default 1000
	ReadWaiters  int      `yaml:"read_waiters"`  // how many reads may wait for a change at one time; default 10000
	TLS          HTTPTLS  `yaml:"tls"`
}

// SocketAuto is the default http.socket of `peer agent`. It selects peer.sock in the first
// writable directory of api.SocketDirs. If another agent of this host uses that socket, it
// selects NAME.sock, where NAME is the member's name.
const SocketAuto = endpoint.SocketAuto

// MetricsConfig configures a port that serves only GET /metrics, /livez and /readyz. It serves them
// to anyone, without a token or TLS.
type MetricsConfig struct {
	Addr string `yaml:"addr"` // HOST:PORT, such as 0.0.0.0:7981; default: no such port
}

// HTTPTLS has the files for serving the endpoint over TLS.
type HTTPTLS struct {
	CertFile     string `yaml:"cert_file"`
	KeyFile      string `yaml:"key_file"`
	ClientCAFile string `yaml:"client_ca_file"` // clients must have a certificate of this CA; default: none needed
}

// RedisConfig is the shared Redis with the locks. Without a URL there are no locks.
type RedisConfig struct {
	URL          string `yaml:"url"` // redis://, rediss://, unix://
	Username     string `yaml:"username"`
	PasswordFile string `yaml:"password_file"`
	// SentinelPasswordFile has the password of the Sentinels, in place of the one in the URL.
	SentinelPasswordFile string `yaml:"sentinel_password_file"`
	Prefix               string `yaml:"prefix"` // of the keys; default "peer:"
	// MajorityOf is the number of Redis servers; see lockclient.Config.MajorityOf. It must be the same
	// on all hosts. Default: 3 with Sentinel, and otherwise 1.
	MajorityOf int `yaml:"majority_of"`
	// AllowTwoHolders grants locks even where Redis cannot keep them exclusive; see
	// lockclient.Config.AllowTwoHolders. It must be the same on all hosts.
	AllowTwoHolders bool `yaml:"allow_two_holders"`
	// WaitReplicas is how many replicas must confirm a grant; default 0.
	WaitReplicas int `yaml:"wait_replicas"`
	// QuietAfterStart is for how long after its start the Redis grants no locks. It must
	// be the same on all hosts. Default 0.
	QuietAfterStart time.Duration `yaml:"quiet_after_start"`
	TLS             RedisTLS      `yaml:"tls"`
	// History is "false" to record no runs for peer history. It is no bool, because its default is "true".
	History string `yaml:"history"`
}

// RedisTLS has the settings for a rediss:// URL.
type RedisTLS struct {
	CAFile   string `yaml:"ca_file"`   // CA of Redis's certificate; default: the system's CAs
	CertFile string `yaml:"cert_file"` // client certificate, if Redis requires one
	KeyFile  string `yaml:"key_file"`  // its key, in a file that only its owner can read
	// ServerName is the name in the certificate of every server. Default: the host that is dialled.
	ServerName string `yaml:"server_name"`
}

// Client returns the configuration of a lockclient.Client for this Redis. The caller sets
// Node and PID.
func (r RedisConfig) Client() lockclient.Config {
	return lockclient.Config{
		URL:             r.URL,
		Username:        r.Username,
		PasswordFile:    r.PasswordFile,
		Prefix:          r.Prefix,
		MajorityOf:      r.MajorityOf,
		AllowTwoHolders: r.AllowTwoHolders,
		WaitReplicas:    r.WaitReplicas,
		QuietAfterStart: r.QuietAfterStart,
		NoHistory:       r.History == "false",
		CAFile:          r.TLS.CAFile,
		CertFile:        r.TLS.CertFile,
		KeyFile:         r.TLS.KeyFile,
		ServerName:      r.TLS.ServerName,

		SentinelPasswordFile: r.SentinelPasswordFile,
	}
}

// LogConfig configures the log of `peer agent` on stderr. A Go program makes its own logger, with
// the level and format that it wants, and sets Seams.Logger.
type LogConfig struct {
	Level  string `yaml:"level"`  // trace, debug, info, warn, error; default info
	Format string `yaml:"format"` // text or json; default text
}

// ReadyConfig says what readiness depends on besides gossip.
type ReadyConfig struct {
	RequireRedis bool `yaml:"require_redis"` // not ready while the Redis is down; default false
}

// Seams has the operating system's functions that an agent uses. The zero value is the
// real system; tests set a simulated network, file system and clock.
type Seams struct {
	Network   cluster.Network
	Listen    func(ctx context.Context, network, addr string) (net.Listener, error)
	RedisDial func(ctx context.Context, network, addr string) (net.Conn, error)
	CheckDial func(ctx context.Context, network, addr string) (net.Conn, error) // to services, for their checks
	FS        cluster.FS
	Resolver  cluster.Resolver // of seeds and advertised names
	Now       func() time.Time
	Rand      io.Reader
	Logger    hclog.Logger // GET /v1/logs needs an hclog.InterceptLogger; default: no log
	// LogDropped returns how many lines the output of Logger has dropped. Default: none.
	LogDropped func() uint64
	// AddressMissing is called whenever WaitForNetwork finds that it has to wait, with the reason.
	AddressMissing func(error)
}

// DefaultConfig returns a Config with all defaults set.
func DefaultConfig() Config { return Config{}.withDefaults() }

func (c Config) withDefaults() Config {
	config.Fill(&c)
	if c.Name == "" {
		c.Name, _ = os.Hostname()
	}
	if c.Mode == "" {
		c.Mode = api.ModeAgent
	}
	if c.Seams.Listen == nil {
		var lc net.ListenConfig
		c.Seams.Listen = lc.Listen
	}
	if c.Seams.Now == nil {
		c.Seams.Now = time.Now
	}
	return c
}

// Validate returns all mistakes in c, each with its fix. It also reads the files that c
// names.
func (c Config) Validate() error {
	_, err := c.withDefaults().resolve()
	return c.nameFields(err)
}

// resolved has what resolve reads from the files that a Config names, and its services.
type resolved struct {
	keys  [][]byte
	token []byte
	tls   *tls.Config

	loopbackKey []byte // set only by Start, because it may create a file

	access   access.Policy
	services []registry.Service
}

// resolve validates c and reads the files that it names. It first checks each setting by
// itself, as the table of settings says, and then those that depend on each other.
func (c Config) resolve() (r resolved, err error) {
	services, found := c.each()
	r.services = services
	if c.EncryptFile != "" && !found.at("encrypt_file") {
		r.keys, err = cluster.ReadKeyFile(c.EncryptFile)
		found.add("encrypt_file", err)
	}
	cc := c.cluster(r)
	cc.Insecure = cc.Insecure || c.EncryptFile != "" // do not also report what follows from an unreadable key
	if !found.at("bind") {
		found.add("bind", cluster.Config{Name: "x", Bind: c.Bind, Keys: r.keys, Insecure: cc.Insecure}.Validate())
	}
	if c.HTTP.TokenFile != "" && !found.at("http.token_file") {
		token, err := secret.Token(c.HTTP.TokenFile)
		r.token = []byte(token)
		found.add("http.token_file", err)
	}
	if !found.at("http") {
		found.add("http.addr", c.checkHTTP(len(r.token) > 0))
		r.tls, err = loadTLS(c.HTTP.TLS)
		found.add("http.tls", err)
	}
	if c.Redis.URL != "" && !found.at("redis") {
		found.add("redis", c.locks().Validate())
	}
	if !found.at("access") {
		r.access = c.Access.resolve()
	}
	r.access.Open = c.Mode == api.ModeDev
	if !found.at("dns") && !c.DNS.Insecure {
		found.add("dns.addr", onLoopback(c.DNS.Addr, "anyone who can connect could list all services and use the agent for amplification attacks", "dns.insecure"))
	}
	if !found.at("consul") && !c.Consul.Insecure {
		found.add("consul.addr", onLoopback(c.Consul.Addr, "anyone who can connect could list all services", "consul.insecure"))
	}
	found.add("", c.checkPorts())
	if err := config.Join(found); err != nil {
		return r, err
	}
	return r, c.cluster(r).Validate()
}

// each checks every setting by itself, and returns the services.
func (c Config) each() ([]registry.Service, mistakes) {
	var found mistakes
	found.add("", config.Check(c))
	found.add("tags", cluster.ValidateRecord(c.Tags, nil))
	services, err := c.services()
	found.add("services", err)
	if err == nil && !found.at("tags") {
		var all []cluster.Service
		for _, s := range services {
			all = append(all, s.Service)
		}
		found.add("services", cluster.ValidateRecord(c.Tags, all))
	}
	return services, found
}

// mistakes collects the mistakes in a Config.
type mistakes []*config.Mistake

// add adds the mistakes in err. Errors that are no Mistake become one of the setting at
// path.
func (m *mistakes) add(path string, err error) {
	*m = append(*m, config.Mistakes(path, err)...)
}

// at reports whether there is a mistake in the setting or group at path.
func (m mistakes) at(path string) bool {
	return slices.ContainsFunc(m, func(x *config.Mistake) bool { return x.Path == path || strings.HasPrefix(x.Path, path+".") })
}

// checkHTTP returns an error if clients cannot reach the endpoint, or if it listens beyond
// loopback without protection. token says whether there is one.
func (c Config) checkHTTP(token bool) error {
	if (c.HTTP.TLS.CertFile == "") != (c.HTTP.TLS.KeyFile == "") {
		return config.Wrong("http.tls", errors.New("cert_file and key_file must be set together"))
	}
	if c.HTTP.TLS.ClientCAFile != "" && c.HTTP.TLS.CertFile == "" {
		return config.Wrong("http.tls.client_ca_file", errors.New("this setting also needs cert_file and key_file"))
	}
	if c.HTTP.Addr == "none" {
		if c.HTTP.Socket == "" || c.HTTP.Socket == "none" {
			return errors.New("the address is none, and http.socket is empty: no client could reach this agent; set one of them")
		}
		return nil
	}
	if c.Mode == api.ModeDev {
		return onLoopback(c.HTTP.Addr, "a development cluster has no protection", "")
	}
	if c.HTTP.Insecure || (token && c.HTTP.TLS.CertFile != "") || onLoopback(c.HTTP.Addr, "", "") == nil {
		return nil
	}
	return fmt.Errorf("%s is exposed beyond loopback: set %s and %s, or listen on 127.0.0.1, or %s on a network you trust",
		c.HTTP.Addr, optionName("http.token_file"), optionName("http.tls"), naming.Choose("set Config.HTTP.Insecure", "pass --http-insecure"))
}

// checkPorts returns an error if two listeners need the same address.
func (c Config) checkPorts() error {
	type listener struct{ path, addr string }
	all := []listener{
		{"bind", cmp.Or(c.Bind, cluster.DefaultBind(c.EncryptFile != ""))},
		{"http.addr", c.HTTP.Addr},
		{"dns.addr", c.DNS.Addr},
		{"consul.addr", c.Consul.Addr},
		{"metrics.addr", c.Metrics.Addr},
	}
	var found mistakes
	for i, l := range all {
		for _, other := range all[:i] {
			if collide(l.addr, other.addr) {
				found.add(l.path, fmt.Errorf("%s is taken by %s: use different ports", l.addr, other.path))
				break
			}
		}
	}
	return config.Join(found)
}

// collide reports whether listeners at a and b cannot be open at the same time. It does
// not resolve names other than localhost.
func collide(a, b string) bool {
	hostA, portA, errA := net.SplitHostPort(strings.Replace(a, "localhost:", "127.0.0.1:", 1))
	hostB, portB, errB := net.SplitHostPort(strings.Replace(b, "localhost:", "127.0.0.1:", 1))
	if errA != nil || errB != nil || portA != portB || portA == "0" {
		return false
	}
	return hostA == hostB || covers(hostA, hostB) || covers(hostB, hostA)
}

// covers reports whether host means all addresses, including that of other.
func covers(host, other string) bool {
	ip, _ := netip.ParseAddr(other)
	return host == "" || host == "::" || host == "0.0.0.0" && ip.Unmap().Is4()
}

// onLoopback returns an error if other hosts can reach addr. The error says why that is
// bad, and names the setting allow, if not empty, which permits it.
func onLoopback(addr, why, allow string) error {
	host, _, err := net.SplitHostPort(addr)
	if addr == "" || err == nil && registry.IsLoopback(host) {
		return nil
	}
	text := addr + " is exposed beyond loopback: " + why + "; listen on 127.0.0.1"
	if allow != "" {
		text += ", or set " + optionName(allow) + " on a network you trust"
	}
	return errors.New(text)
}

func (c Config) cluster(r resolved) cluster.Config {
	return cluster.Config{
		Name:        c.Name,
		Bind:        c.Bind,
		Advertise:   c.Advertise,
		Insecure:    c.Insecure,
		Seeds:       c.Join,
		Label:       c.Cluster,
		Keys:        r.keys,
		KeyFile:     c.EncryptFile,
		LoopbackKey: r.loopbackKey,
		DataDir:     c.configuredDataDir(),
		Tags:        c.Tags,
		Version:     c.Version,
		ForgetAfter: c.ForgetAfter,
		KeyGrace:    c.KeyGrace,
		Ephemeral:   c.Ephemeral,
		Network:     c.Seams.Network,
		FS:          c.Seams.FS,
		Resolver:    c.Seams.Resolver,
		Now:         c.Seams.Now,
		Rand:        c.Seams.Rand,
	}
}

func (c Config) locks() lockclient.Config {
	l := c.Redis.Client()
	l.Node, l.PID = c.Name, os.Getpid()
	l.Dial, l.Rand = c.Seams.RedisDial, c.Seams.Rand
	return l
}
