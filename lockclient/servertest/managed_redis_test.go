package servertest_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// An acl is the set of Redis permissions listed in one version of the documentation.
type acl struct{ name, base, cluster, sentinel, wait, quiet string }

// releasedACLs returns the ACLs that earlier releases documented. They must keep working with AllowTwoHolders, because
// operators have deployed them.
func releasedACLs() []acl {
	const base = "~peer:* &peer:* +ping +eval +evalsha +script|load +get +set +getset +del +exists +pexpire +pttl +time " +
		"+zadd +zrem +zrange +zrank +zscore +zpopmin +zcard +zremrangebyscore +hget +hset +hdel +hmget +publish +subscribe +scan"
	const cluster, sentinel = "+spublish +ssubscribe +cluster|slots", " +sentinel|get-master-addr-by-name +sentinel|sentinels"
	return []acl{
		{"v0.1.0", base, cluster, "&* +subscribe +ping" + sentinel, "+wait", "+info"},
		{"v0.2.0", base + " +select", cluster + " +asking", "+sentinel|master" + sentinel, "+wait", "+info"},
		{"v0.6.0", strings.Replace(base, "+script|load", "+select", 1), cluster + " +asking", "+sentinel|master" + sentinel, "+wait", "+info"},
	}
}

// manualACL reads the rights from the manual.
func manualACL(t *testing.T) acl {
	page := string(locktest.Must[[]byte](t)(os.ReadFile("../../cmd/peer/manual/security.md")))
	find := func(pattern string) string {
		m := regexp.MustCompile(pattern).FindStringSubmatch(page)
		if m == nil {
			t.Fatalf("security.md has no %s", pattern)
		}
		return m[1]
	}
	row := func(word string) string { return find(`(?m)^- [^:]*` + word + "[^:]*:\\s+`([^`]+)`") }
	return acl{
		"manual", find(`(?s)ACL SETUSER peer on >SECRET (.*?)\n\n`),
		row("Cluster"), row("Sentinel"), "", "",
	}
}

// A secureServer requires a password, and also a client certificate on its TLS port.
type secureServer struct {
	*locktest.Server
	tlsAddr string
	root    *redis.Client
}

const rootPassword = "ROOT"

func secureArgs(addr, certs string) []string {
	_, port, _ := net.SplitHostPort(addr)
	return []string{
		"--tls-port", port, "--tls-cert-file", certs + "/cert.pem", "--tls-key-file", certs + "/key.pem",
		"--tls-ca-cert-file", certs + "/cert.pem", "--tls-replication", "yes", "--requirepass", rootPassword,
	}
}

func startSecure(t *testing.T, certs string, args ...string) secureServer {
	addr := locktest.FreeAddr(t, true)
	s := locktest.StartRedis(t, slices.Concat(secureArgs(addr, certs), []string{"--masterauth", rootPassword}, args)...)
	return secureServer{s, addr, s.AdminWith(rootPassword)}
}

func startSecureSentinel(t *testing.T, certs string, primary secureServer) secureServer {
	addr := locktest.FreeAddr(t, false)
	lines := []string{"sentinel auth-pass main " + rootPassword}
	for pair := range slices.Chunk(secureArgs(addr, certs), 2) {
		lines = append(lines, pair[0][2:]+" "+pair[1])
	}
	s := startSentinel(t, &locktest.Server{Addr: primary.tlsAddr}, lines...)
	return secureServer{s, addr, s.AdminWith(rootPassword)}
}

// run sends the words of command as the administrator.
func (s secureServer) run(command ...string) string {
	s.T.Helper()
	args := locktest.Words(strings.Fields(strings.Join(command, " ")))
	return fmt.Sprint(locktest.Must[any](s.T)(s.root.Do(context.Background(), args...).Result()))
}

func (s secureServer) until(want, command string) {
	s.T.Helper()
	(&failoverSet{t: s.T}).await(command+": "+want, func() bool { return strings.Contains(s.run(command), want) })
}

func spaced(addr string) string { return strings.Replace(addr, ":", " ", 1) }

// startSecureCluster returns two primaries and their replicas, which announce IP addresses.
func startSecureCluster(t *testing.T, certs string) (nodes []secureServer) {
	for range 4 {
		n := startSecure(t, certs, "--cluster-enabled", "yes", "--tls-cluster", "yes", "--cluster-node-timeout", "60000")
		for _, other := range nodes {
			n.run("CLUSTER MEET", spaced(other.tlsAddr))
		}
		nodes = append(nodes, n)
	}
	for i, slots := range []string{"0 8191", "8192 16383"} {
		nodes[i].run("CLUSTER ADDSLOTSRANGE", slots)
		id := nodes[i].run("CLUSTER MYID")
		nodes[i+2].until(id, "CLUSTER NODES")
		nodes[i+2].run("CLUSTER REPLICATE", id)
	}
	for _, n := range nodes {
		n.until("cluster_state:ok", "CLUSTER INFO")
	}
	for _, n := range nodes[:2] {
		n.until("state=online", "INFO replication")
	}
	return nodes
}

func putPrivate(t *testing.T, path, text string) string {
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// certificateForName is like locktest.WriteCertificate, but for a host name and no IP address.
func certificateForName(t *testing.T, dir, name string) {
	key := locktest.Must[*ecdsa.PrivateKey](t)(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		IsCA: true, BasicConstraintsValid: true, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	cert := locktest.Must[[]byte](t)(x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key))
	putPrivate(t, dir+"/cert.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})))
	secret := locktest.Must[[]byte](t)(x509.MarshalPKCS8PrivateKey(key))
	putPrivate(t, dir+"/key.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})))
}

func filesIn(certs string) lockclient.Config {
	return lockclient.Config{CAFile: certs + "/cert.pem", CertFile: certs + "/cert.pem", KeyFile: certs + "/key.pem"}
}

// scriptCounter is a go-redis hook that counts script calls.
type scriptCounter struct{ atomic.Int64 }

func (*scriptCounter) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h *scriptCounter) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { h.count(cmd); return next(ctx, cmd) }
}

func (h *scriptCounter) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { h.count(cmds...); return next(ctx, cmds) }
}

func (h *scriptCounter) count(cmds ...redis.Cmder) {
	for _, cmd := range cmds {
		if strings.HasPrefix(strings.ToLower(cmd.Name()), "eval") {
			h.Add(1)
		}
	}
}

// Every feature works on each kind of deployment, with TLS, and with each documented ACL or the
// caller's own client.
func TestManagedRedisSupportsEveryFeature(t *testing.T) {
	slow.Test(t) // not parallel: its hundreds of TLS handshakes take both cores from the other tests
	locktest.StartRedis(t).Need("7.0")
	byAddress := t.TempDir()
	byName := t.TempDir()
	locktest.WriteCertificate(t, byAddress)
	certificateForName(t, byName, "redis.test")
	primary := startSecure(t, byAddress)
	replica := startSecure(t, byAddress, append([]string{"--replicaof"}, strings.Fields(spaced(primary.tlsAddr))...)...)
	sentinel := startSecureSentinel(t, byAddress, primary)
	proxy, _ := startHAProxy(t, replica, primary)
	nodes := startSecureCluster(t, byName)
	primary.until("state=online", "INFO replication")

	acls := append(releasedACLs(), manualACL(t))
	acls = append(acls, acls[len(acls)-1])
	own := &acls[len(acls)-1]
	own.name = "own"
	own.cluster = own.cluster + " +command" // otherwise go-redis logs a permission error
	for _, a := range acls {
		grant := func(s secureServer, more string) {
			s.run("ACL SETUSER", a.name, "on >SECRET", a.base, more)
			s.run("ACL SETUSER", a.name+"-wait", "on >SECRET", a.base, more, a.wait)
			s.run("ACL SETUSER", a.name+"-quiet", "on >SECRET", a.base, more, a.quiet)
		}
		grant(primary, "")
		for _, n := range nodes {
			grant(n, a.cluster)
		}
		sentinel.run("ACL SETUSER", a.name, "on >OTHER", a.sentinel)
	}
	password := putPrivate(t, byAddress+"/password", "SECRET\n")
	sentinelPassword := putPrivate(t, byAddress+"/sentinel", "OTHER\n")

	plain := func(addr string) func(string, *tls.Config) redis.UniversalClient {
		return func(user string, c *tls.Config) redis.UniversalClient {
			return redis.NewClient(&redis.Options{Addr: addr, Username: user, Password: "SECRET", TLSConfig: c})
		}
	}
	var wg sync.WaitGroup // the rows mostly wait, so more of them run at once than -parallel allows
	for _, d := range []struct {
		name, url, certs, serverName string
		own                          func(user string, c *tls.Config) redis.UniversalClient
	}{
		{"single", "rediss://" + primary.tlsAddr, byAddress, "", plain(primary.tlsAddr)},
		{"haproxy", "rediss://" + proxy, byAddress, "", plain(proxy)},
		{"sentinel", "rediss+sentinel://" + sentinel.tlsAddr + "/main", byAddress, "", func(user string, c *tls.Config) redis.UniversalClient {
			return redis.NewFailoverClient(&redis.FailoverOptions{
				MasterName: "main", SentinelAddrs: []string{sentinel.tlsAddr}, SentinelPassword: rootPassword,
				Username: user, Password: "SECRET", TLSConfig: c,
			})
		}},
		{"cluster", "rediss+cluster://" + nodes[0].tlsAddr, byName, "redis.test", func(user string, c *tls.Config) redis.UniversalClient {
			return redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{nodes[0].tlsAddr}, Username: user, Password: "SECRET", TLSConfig: c})
		}},
	} {
		for _, a := range acls {
			prefix := "peer:" + d.name + ":" + a.name + ":"
			test := func(t *testing.T) {
				useEveryFeature(t, func(right string) lockclient.Config {
					cfg := filesIn(d.certs)
					cfg.URL = d.url
					cfg.ServerName = d.serverName
					cfg.Prefix = prefix
					cfg.Username = a.name + right
					cfg.AllowTwoHolders = a.name != "manual"
					cfg.PasswordFile = password
					if d.name == "sentinel" {
						cfg.URL = d.url + "?sentinel_username=" + a.name
						cfg.SentinelPasswordFile = sentinelPassword
					}
					return cfg
				})
			}
			byClient := func(t *testing.T) {
				cert := locktest.Must[tls.Certificate](t)(tls.LoadX509KeyPair(d.certs+"/cert.pem", d.certs+"/key.pem"))
				secure := &tls.Config{Certificates: []tls.Certificate{cert}, RootCAs: x509.NewCertPool(), ServerName: d.serverName}
				secure.RootCAs.AddCert(cert.Leaf)
				useEveryFeature(t, func(right string) lockclient.Config {
					rdb := d.own(a.name+right, secure)
					scripts := new(scriptCounter)
					rdb.AddHook(scripts)
					t.Cleanup(func() { // runs after the lock clients are closed
						if err := rdb.Ping(context.Background()).Err(); err != nil || scripts.Load() == 0 {
							t.Errorf("the caller's Redis client, once the lock clients are closed: Ping() = %v, want nil; scripts sent = %d, want at least 1", err, scripts.Load())
						}
						rdb.Close()
					})
					return lockclient.Config{Redis: rdb, Prefix: prefix}
				})
			}
			if a.name == "own" {
				test = byClient
			}
			wg.Go(func() { t.Run(d.name+"/"+a.name, test) })
		}
	}
	wg.Wait()
	for _, s := range append(nodes, primary, sentinel) {
		for _, e := range locktest.Must[[]*redis.ACLLogEntry](t)(s.root.ACLLog(t.Context(), 1000).Result()) {
			if strings.HasPrefix(e.Username, "manual") {
				t.Errorf("the manual's ACL lacks a permission for the %s %s", e.Reason, e.Object)
			}
		}
	}

	cfg := filesIn(byName)
	cfg.URL = "rediss+cluster://" + nodes[0].tlsAddr
	cfg.Username = "manual"
	cfg.PasswordFile = password
	var u *lockclient.UnavailableError
	if _, err := lockclient.Examine(t.Context(), cfg); !errors.As(err, &u) || u.Cause != lockclient.CauseTLS {
		t.Errorf("Examine without the ServerName that the certificate needs = %v, want the cause %q", err, lockclient.CauseTLS)
	}
}

// useEveryFeature exercises every feature with clients created from config. The argument of config
// selects an extra permission: "-wait", "-quiet" or "" for none.
func useEveryFeature(t *testing.T, config func(right string) lockclient.Config) {
	ctx := t.Context()
	cfg := config("")
	a := locktest.Started(t, cfg)
	b := locktest.Started(t, cfg)
	check := func(what string, err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Errorf("%s returned the error %v, want %v", what, err, want)
		}
	}
	try := func(name string, opts ...lockclient.Option) error {
		_, err := b.TryAcquire(ctx, name, opts...)
		return err
	}
	useAll(t, a, b)

	renewed := locktest.Hold(t, a, "renewed", lockclient.WithTTL(4*time.Second))
	first := renewed.Deadline()

	two := lockclient.Slots(2)
	locktest.Hold(t, a, "slots", two)
	check("the second slot", try("slots", two), nil)
	check("a third slot", try("slots", two), lockclient.ErrHeld)

	check("RecordRun", a.RecordRun(ctx, lockclient.RunReport{Name: "renewed", Fence: renewed.Fence()}), nil)
	if runs, _, err := b.History(ctx, lockclient.HistoryQuery{}); err != nil || len(runs) != 1 || runs[0].Outcome != lockclient.RunRunning {
		t.Errorf("History: %+v, %v, want one running job", runs, err)
	}
	if summaries, err := b.RunSummaries(ctx); err != nil || len(summaries) != 1 {
		t.Errorf("RunSummaries: %+v, %v, want one summary", summaries, err)
	}

	l := locktest.Hold(t, a, "kept")
	check("AtLeast", errors.Join(l.AtLeast(time.Hour), l.Release(ctx)), nil)
	check("after AtLeast", try("kept"), lockclient.ErrHeld)

	if cfg.Redis == nil {
		var h lockclient.Handle
		sent := locktest.Must[[]byte](t)(json.Marshal(locktest.Hold(t, a, "handle").Handle()))
		dead := make(chan struct{})
		close(dead)
		check("Handle", errors.Join(json.Unmarshal(sent, &h), h.Release(ctx, dead)), nil)
		check("after Handle", try("handle"), nil)
	}

	_, err := lockclient.Examine(ctx, locktest.Accepting(cfg))
	check("Examine", err, nil)

	replicated := config("-wait")
	replicated.WaitReplicas = 1
	locktest.Hold(t, locktest.Started(t, replicated), "replicated")

	quiet := config("-quiet")
	quiet.QuietAfterStart = time.Millisecond
	locktest.Hold(t, locktest.Started(t, quiet), "after the start")
	quiet.QuietAfterStart = time.Hour
	if _, err := locktest.Started(t, quiet).TryAcquire(ctx, "too early"); err == nil {
		t.Error("a lock was granted within QuietAfterStart")
	}

	(&failoverSet{t: t}).await("a renewal", func() bool { return !renewed.Valid() || renewed.Deadline().Sub(first) > time.Second })
	check("after a renewal", renewed.Release(ctx), nil)
}

// A client keeps its lock while the CA, its certificate and its password are replaced.
func TestManagedRedisKeepsLocksDuringSecretRotation(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	locktest.StartRedis(t).Need("7.0")
	dir := t.TempDir()
	locktest.WriteCertificate(t, dir)
	s := startSecure(t, dir)
	s.run("ACL SETUSER peer on >OLD", manualACL(t).base)
	cfg := filesIn(dir)
	cfg.URL = "rediss://" + s.tlsAddr
	cfg.Username = "peer"
	cfg.PasswordFile = putPrivate(t, dir+"/password", "OLD")
	var dialGate sync.Mutex
	dials := 0
	cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		dialGate.Lock()
		defer dialGate.Unlock()
		dials++
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	c := locktest.Started(t, cfg)
	l := locktest.Hold(t, c, "demo")
	next := locktest.AcquireInBackground(t, c, "demo")
	locktest.AwaitSubscribers(t, s.root, 1)

	// The old and the new CA do not overlap here, so no connection may be opened while only one
	// side has the new files.
	func() {
		dialGate.Lock()
		defer dialGate.Unlock()
		(&failoverSet{t: t}).await("all handshakes", func() bool { return strings.Count(s.run("CLIENT LIST"), "user=peer") == dials })
		locktest.WriteCertificate(t, dir)
		s.run("ACL SETUSER peer >NEW")
		putPrivate(t, cfg.PasswordFile, "NEW")
		s.run("CONFIG SET tls-ca-cert-file", dir+"/./cert.pem") // a different path makes Redis reload all three files
		s.run("ACL SETUSER peer <OLD")
	}()
	if n := s.run("CLIENT KILL USER peer"); n == "0" {
		t.Fatal("test setup failed: CLIENT KILL closed no connection")
	}
	if err := l.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	if won := locktest.ReceiveWithin(t, 20*time.Second, "the next", next); won.Err != nil {
		t.Error(won.Err)
	}
}

// The managed Redis tests and the manual's steps also pass with Valkey.
func TestValkeyPassesManagedAndManualTests(t *testing.T) {
	slow.Full(t) // not parallel, like TestManagedRedisSupportsEveryFeature
	runWithServer(t, "valkey-server", "^Test(Managed|ManualSteps)", "TestManagedRedisKeepsLocksDuringSecretRotation")
}

func TestRedis6PassesTheManualSteps(t *testing.T) {
	slow.Full(t)
	runWithServer(t, "redis6-server", "^TestManualSteps", "TestManualStepsForSentinelSurviveRedisCrashes")
}

// runWithServer runs the tests that match pattern with program in the place of redis-server. The test
// named proof must be among those that pass.
func runWithServer(t *testing.T, program, pattern, proof string) {
	path, err := exec.LookPath(program)
	if err != nil {
		testenv.Unavailable(t, program, "no "+program+" on the PATH")
	}
	dir := t.TempDir()
	if err := os.Symlink(path, filepath.Join(dir, "redis-server")); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0], "-test.run="+pattern, "-test.v", "-test.timeout=5m")
	cmd.Env = append(os.Environ(), "PATH="+dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: "+proof) {
		t.Errorf("the tests did not pass with the other server: %v\n%s", err, out)
	}
}
