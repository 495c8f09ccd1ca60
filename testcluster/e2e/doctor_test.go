package e2e

import (
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/testcluster"
)

// When the local firewall blocks the gossip port, no member responds, and doctor suggests opening
// the local port.
func TestDoctorSuggestsOpeningTheLocalPort(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		p := w.StartMany(3)
		w.Whole(p, 5*time.Second)
		closed := memnet.Wire
		closed.BlockNew = true
		closed.BlockUDP = true
		for _, o := range p[1:] {
			w.Net().SetLink(o.Host(), p[0].Host(), closed)
		}
		d, err := p[0].Client().Doctor(w.Context(), "")
		if err != nil {
			w.Fatal(err)
		}
		if got := formatFindings(d); got != "silent p1+p2" || !strings.Contains(d.Findings[0].Fix, "if none responds, allow TCP and UDP to port 7946 here") {
			w.Errorf("findings = %q: %+v, want \"silent p1+p2\" and advice to open the local port", got, d.Findings)
		}
	})
}

// Doctor reports exactly the injected fault in the network or on another host. Findings are written
// as "CODE ABOUT".
func TestDoctorReportsExactlyTheInjectedFault(t *testing.T) {
	link := func(change func(*memnet.Link)) memnet.Link {
		l := memnet.Wire
		change(&l)
		return l
	}
	blockUDP := link(func(l *memnet.Link) { l.BlockUDP = true })
	blockNew := link(func(l *memnet.Link) { l.BlockNew = true })
	short := link(func(l *memnet.Link) { l.MTU = 1300 })
	to := func(l memnet.Link) func(*testcluster.World, []*testcluster.Node) {
		return func(w *testcluster.World, p []*testcluster.Node) { w.Net().SetLink(p[0].Host(), p[1].Host(), l) }
	}
	from := func(l memnet.Link) func(*testcluster.World, []*testcluster.Node) {
		return func(w *testcluster.World, p []*testcluster.Node) { w.Net().SetLink(p[1].Host(), p[0].Host(), l) }
	}
	refuse := link(func(l *memnet.Link) { l.Refuse = true })
	keys := keyFiles(t)
	strange := filepath.Join(t.TempDir(), "strange")
	if key, err := cluster.NewKey(strings.NewReader(strings.Repeat("z", 64))); err != nil {
		t.Fatal(err)
	} else if err := os.WriteFile(strange, []byte(key+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name  string
		conf  func(*agent.Config)                           // configures p1, the member under test
		fault func(*testcluster.World, []*testcluster.Node) // injected once the cluster has converged
		on    int                                           // the peer that runs doctor
		want  string
	}{
		{name: "none", want: ""},
		{name: "no datagram gets there", fault: to(blockUDP), want: "udp_to p1"},
		{name: "no datagram comes back", fault: from(blockUDP), want: "udp_from p1"},
		{name: "no stream can be opened there", fault: to(blockNew), want: "tcp_to p1"},
		{name: "streams are refused, and so are the answers to those from there", fault: to(refuse), want: "tcp_from p1, tcp_to p1"},
		{name: "no stream can be opened from there", fault: from(blockNew), want: "tcp_from p1"},
		{name: "the network carries less than the hosts send", fault: to(short), want: "mtu p1"},
		{name: "a clock is wrong", conf: func(c *agent.Config) {
			c.Seams.Now = func() time.Time { return time.Now().Add(-time.Minute) }
		}, want: "clock p1"},
		{name: "another release", conf: func(c *agent.Config) { c.Version = "0.1" }, want: "version p1"},
		{name: "another key first", conf: func(c *agent.Config) { c.EncryptFile = keys[1] }, want: "key p1"},
		{name: "a key that nobody else has", conf: func(c *agent.Config) { c.EncryptFile = strange }, on: 1, want: "misfit p1"},
		{name: "no key", conf: func(c *agent.Config) { c.EncryptFile = "" }, on: 1, want: "misfit p1"},
		{name: "another label", conf: func(c *agent.Config) { c.Cluster = "other" }, on: 1, want: "misfit p1"},
		{name: "an address that nobody reaches", conf: func(c *agent.Config) { c.Advertise = "10.77.250.250:7946" }, want: "address_unreachable p1"},
		{name: "its own address that nobody reaches", conf: func(c *agent.Config) { c.Advertise = "10.77.250.250:7946" }, on: 1, want: "address_unreachable p1"},
		{name: "a process is killed", fault: func(w *testcluster.World, p []*testcluster.Node) { p[1].Kill(); w.Sleep(5 * time.Second) }, want: "failed p1"},
		{name: "a host was held up", fault: func(w *testcluster.World, p []*testcluster.Node) {
			p[1].Pause()
			w.Sleep(10 * time.Second)
			p[1].Resume()
			w.Sleep(time.Minute)
		}, want: "stalled p1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testcluster.Virtual(t, func(w *testcluster.World) {
				var p []*testcluster.Node
				for _, name := range []string{"p0", "p1", "p2", "p3"} {
					s := testcluster.Spec{Name: name, Config: func(c *agent.Config) {
						c.EncryptFile = keys[0]
						if name == "p1" && tt.conf != nil {
							tt.conf(c)
						}
					}}
					if len(p) > 0 {
						s.Join = []string{p[0].Addr()}
					}
					p = append(p, w.Start(s))
				}
				w.Sleep(time.Minute)
				if tt.fault != nil {
					tt.fault(w, p)
				}
				began := time.Now()
				d, err := p[tt.on].Client().Doctor(w.Context(), "")
				if err != nil {
					w.Fatal(err)
				}
				if got := formatFindings(d); got != tt.want {
					w.Errorf("findings = %q, want %q\n%+v", got, tt.want, d.Findings)
				}
				w.Logf("after %v: %+v", time.Since(began), d.Findings)
				for _, f := range d.Findings {
					if f.Fix == "" || f.Text == "" || strings.Contains(f.Text+f.Fix, "\n") {
						w.Errorf("finding %+v needs a text and a fix of one line each", f)
					}
				}
			})
		})
	}
}

// Doctor reports members that use a different Redis server or key prefix for their locks.
func TestDoctorReportsMembersThatUseADifferentRedis(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		other := testredis.StartSimulated(w.TB, w.Net().Host("10.1.0.2"))
		var p []*testcluster.Node
		for _, name := range []string{"p0", "p1", "other", "prefix", "none"} {
			s := testcluster.Spec{Name: name, Redis: name != "none", Config: func(c *agent.Config) {
				switch name {
				case "other":
					c.Redis.URL = "redis://" + other.Addr()
				case "prefix":
					c.Redis.Prefix = "mine:"
				}
			}}
			if len(p) > 0 {
				s.Join = []string{p[0].Addr()}
			}
			p = append(p, w.Start(s))
		}
		w.Sleep(time.Minute)
		const refused = ", redis_differs redis" // no Redis is that of most members
		for i, want := range []string{
			"redis_differs other, redis_differs prefix" + refused, "redis_differs other, redis_differs prefix" + refused,
			"redis_differs p0+p1, redis_differs prefix" + refused, "redis_differs other, redis_differs p0+p1" + refused, "",
		} {
			d, err := p[i].Client().Doctor(w.Context(), "")
			if err != nil {
				w.Fatal(err)
			}
			if got := formatFindings(d); got != want {
				w.Errorf("%s: findings = %q, want %q\n%+v", p[i].Name, got, want, d.Findings)
			}
		}
	})
}

// Doctor also finds faults between real processes on a kernel network, where dropping large packets
// stalls TCP too.
func TestDoctorFindsFaultsOnAKernelNetwork(t *testing.T) {
	t.Parallel()
	testcluster.Namespaces(t, func(w *testcluster.World) {
		p := w.StartMany(3)
		for _, tt := range []struct {
			name  string
			fault func()
			want  string
		}{
			{"none", func() {}, ""},
			{"no datagrams", w.BlockUDP, "udp p1+p2"},
			{"long packets are lost", func() { w.LoseLong(1300) }, "mtu p1+p2"},
			{"a process is stopped", p[2].Kill, "failed p2"},
		} {
			for end := time.Now().Add(20 * time.Second); ; w.Sleep(100 * time.Millisecond) {
				if s, err := p[0].Client().Status(w.Context()); err == nil && s.Cluster.Alive == 3 && s.Verdict.OK {
					break
				}
				if time.Now().After(end) {
					w.Fatal("the cluster did not converge")
				}
			}
			tt.fault()
			w.Sleep(100 * time.Millisecond)
			out, errOut, code := p[0].Run("doctor", "-o", "json")
			var d api.Diagnosis
			if err := json.Unmarshal([]byte(out), &d); err != nil {
				w.Fatalf("%s: decoding the output of peer doctor: %v\n%s%s", tt.name, err, out, errOut)
			}
			if got := formatFindings(d); got != tt.want || (code == 2) != (tt.want != "") {
				w.Errorf("%s: findings = %q and code %d, want %q\n%+v", tt.name, got, code, tt.want, d.Findings)
			}
			w.Heal()
		}
	})
}

// keyFiles returns two files with the same two gossip keys in opposite order.
func keyFiles(t *testing.T) [2]string {
	var lines []string
	for i := range byte(2) {
		key, err := cluster.NewKey(strings.NewReader(strings.Repeat(string(rune('a'+i)), 64)))
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, key)
	}
	var out [2]string
	for i := range out {
		out[i] = filepath.Join(t.TempDir(), "keys")
		if err := os.WriteFile(out[i], []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		slices.Reverse(lines)
	}
	return out
}

// formatFindings lists each finding as "CODE ABOUT", sorted.
func formatFindings(d api.Diagnosis) string {
	var out []string
	for _, f := range d.Findings {
		out = append(out, f.Code+" "+strings.Join(f.About, "+"))
	}
	slices.Sort(out)
	return strings.Join(out, ", ")
}

// peer doctor reports exactly the injected fault on this host or in Redis, and exits with status 2
// if it finds one.
func TestDoctorFindsHostAndRedisFaults(t *testing.T) {
	t.Parallel()
	testcluster.Processes(t, func(w *testcluster.World) {
		server, ok := w.StartRedis().(*testredis.Server)
		if !ok || server.Embedded() {
			testenv.Unavailable(t, "redis", "no redis-server on the PATH")
		}
		a := w.Start(testcluster.Spec{Name: "a", Redis: true})
		b := w.Start(testcluster.Spec{Name: "b", Join: []string{a.Addr()}, Redis: true})
		file := ""
		for _, v := range a.Command().Env {
			file = strings.TrimPrefix(v, "PEER_CONFIG=")
			if file != v {
				break
			}
		}
		data := filepath.Join(filepath.Dir(file), "data")
		moved := filepath.Join(filepath.Dir(file), "moved")
		rdb := redis.NewClient(&redis.Options{Addr: server.Addr()})
		defer rdb.Close()
		do := func(args ...any) func() {
			return func() {
				if err := rdb.Do(w.Context(), args...).Err(); err != nil {
					w.Fatalf("Redis command %v failed: %v", args, err)
				}
			}
		}
		write := func(text string) func() {
			return func() {
				if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
					w.Fatal(err)
				}
			}
		}
		open := filepath.Join(filepath.Dir(file), "open")
		if err := os.WriteFile(open, []byte("secret"), 0o600); err != nil {
			w.Fatal(err)
		}
		if err := os.Chmod(open, 0o644); err != nil {
			w.Fatal(err)
		}
		do("CONFIG", "SET", "maxmemory", "100mb")()
		host, port, _ := net.SplitHostPort(server.Addr())
		var replica *testredis.Server
		lag := func() {
			do("CONFIG", "SET", "repl-diskless-sync-delay", "0")()
			replica = testredis.Start(t, "--replicaof", host, port)
			info := func(what string) func() error {
				return func() error {
					if text := rdb.Info(w.Context(), "replication").Val(); !regexp.MustCompile(what).MatchString(text) {
						return errors.New(text)
					}
					return nil
				}
			}
			w.Eventually(30*time.Second, "the replica is connected", info("state=online"))
			replica.Pause()
			w.Eventually(time.Minute, "it lags", info(`lag=(1[1-9]|[2-9]\d)`))
		}
		reconnect := func() { // until b has retried, the doctor would report that b lacks Redis
			server.Heal()
			w.Eventually(30*time.Second, "b reaches Redis again", func() error {
				if backend := w.Status(b).Locks.Backend; !backend.Up {
					return errors.New(backend.LastError)
				}
				return nil
			})
		}
		demote := func() { // b notices too, and the fault is still reported once
			do("REPLICAOF", "127.0.0.1", "1")()
			w.Eventually(30*time.Second, "b reports that Redis is read-only", func() error {
				_, _ = b.Client().Raw(w.Context(), "POST", "/v1/locks/probe", nil, nil)
				if w.Status(b).Locks.Backend.Up {
					return errors.New("it is up")
				}
				return nil
			})
		}
		nothing := func() {}
		for _, tt := range []struct {
			name        string
			plant, mend func()
			want        string
		}{
			{"none", nothing, nothing, ""},
			{"the Redis evicts", do("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"), do("CONFIG", "SET", "maxmemory-policy", "noeviction"), "redis_eviction redis"},
			{"a right is missing", do("ACL", "SETUSER", "default", "-zadd"), do("ACL", "SETUSER", "default", "+@all"), "redis_permission redis"},
			{"the Redis is a replica", demote, do("REPLICAOF", "NO", "ONE"), "redis_read_only redis"},
			{"another password", do("CONFIG", "SET", "requirepass", "other"), do("CONFIG", "SET", "requirepass", ""), "redis_password redis"},
			{"the Redis does not answer", server.Stall, server.Heal, "redis_timeout redis"},
			{"the Redis is cut off", server.Cut, reconnect, "redis_refused redis"},
			{"the Redis is far", func() { server.Slow(300 * time.Millisecond) }, server.Heal, "redis_slow redis"},
			{"the data dir is gone", func() { _ = os.Rename(data, moved) }, func() { _ = os.Rename(moved, data) }, "data_dir settings"},
			{"others may read the key", write("encrypt_file: " + open + "\n"), write("{}\n"), "settings settings"},
			{"no key where the file says", write("encrypt_file: /nowhere\n"), write("{}\n"), "settings settings"},
			{"a mistake in the file", write("bnd: 127.0.0.1:7946\n"), write("{}\n"), "settings settings"},
			{"others may read a secret", write("redis: {password_file: " + open + "}\n"), write("{}\n"), "settings settings"},
			{"the agent is stuck", a.Pause, a.Resume, "no_agent agent"},
			{"no agent", a.Kill, nothing, "no_agent agent"},
			{"too few replicas", write("redis: {wait_replicas: 1}\n"), write("{}\n"), "no_agent agent, redis_replication redis"},
			{"a replica lags, and locks do not wait for it", func() {
				write("redis: {allow_two_holders: true}\n")()
				lag()
			}, func() { replica.Kill() }, "no_agent agent, redis_replica_lag redis"},
			{"no agent, and its port is taken", func() {
				l, err := net.Listen("tcp", a.Addr())
				if err != nil {
					w.Fatal(err)
				}
				w.Cleanup(func() { l.Close() })
				write("bind: " + a.Addr() + "\n")()
			}, nothing, "no_agent agent, port settings"},
			{"no Redis either", server.Kill, nothing, "no_agent agent, port settings, redis_refused redis"},
		} {
			tt.plant()
			out, errOut, code := a.Run("doctor", "-o", "json")
			var d api.Diagnosis
			if err := json.Unmarshal([]byte(out), &d); err != nil {
				w.Fatalf("%s: decoding the output of peer doctor: %v\n%s%s", tt.name, err, out, errOut)
			}
			found := len(d.Findings) > 0
			if tt.want != "redis_slow redis" { // Redis can really be slow on a busy machine
				d.Findings = slices.DeleteFunc(d.Findings, func(f api.Finding) bool { return f.Code == "redis_slow" })
			}
			validCode := code == 0 || code == 2
			if got := formatFindings(d); got != tt.want || (code == 2) != found || !validCode {
				w.Errorf("%s: findings = %q and code %d, want %q\n%+v", tt.name, got, code, tt.want, d.Findings)
			}
			for _, f := range d.Findings {
				if f.Fix == "" {
					w.Errorf("%s: no fix for %+v", tt.name, f)
				}
			}
			w.Logf("%s: %+v", tt.name, d.Findings)
			tt.mend()
		}
	})
}

// Doctor detects a full disk even though an empty file can still be created on it.
func TestDoctorDetectsAFullDisk(t *testing.T) {
	testcluster.Processes(t, func(w *testcluster.World) {
		dir := smallDisk(w, "4k")
		if err := os.WriteFile(filepath.Join(dir, "full"), make([]byte, 4096), 0o600); err != nil {
			w.Fatal(err)
		}
		c := w.Place(testcluster.Spec{Name: "a"}).Command("doctor", "-o", "name")
		c.Env = append(c.Env, "PEER_DATA_DIR="+dir)
		if out, _ := c.Output(); string(out) != "no_agent\ndata_dir\n" || c.ProcessState.ExitCode() != 2 {
			w.Errorf("peer doctor = %q and %v, want no_agent, data_dir and exit status 2", out, c.ProcessState)
		}
	})
}

// futureDelegate is the memberlist delegate of a future release with an unknown wire format.
type futureDelegate struct{}

func (futureDelegate) NodeMeta(int) []byte             { return []byte{99, 99} }
func (futureDelegate) NotifyMsg([]byte)                {}
func (futureDelegate) GetBroadcasts(int, int) [][]byte { return nil }
func (futureDelegate) LocalState(bool) []byte          { return nil }
func (futureDelegate) MergeRemoteState([]byte, bool)   {}

// If a seed's protocol version is incompatible, doctor says to upgrade the older member.
func TestDoctorDetectsIncompatibleProtocol(t *testing.T) {
	testcluster.Processes(t, func(w *testcluster.World) {
		m := memberlist.DefaultLocalConfig()
		port := testenv.FreePort()
		m.BindPort, _ = strconv.Atoi(port)
		m.BindAddr = "127.0.0.1"
		m.Label = "peer"
		m.Name = "later#" + cluster.Instance(1<<40).String()
		m.Delegate = futureDelegate{}
		m.LogOutput = io.Discard
		m.EnableCompression = false
		ml, err := memberlist.Create(m)
		if err != nil {
			w.Fatal(err)
		}
		w.Cleanup(func() { ml.Shutdown() })
		a := w.Start(testcluster.Spec{Name: "a", Join: []string{"127.0.0.1:" + port}})
		out, _, code := a.Run("doctor")
		if code != 2 || !strings.Contains(out, "upgrade the older of the two") {
			w.Errorf("peer doctor exited with %d, want 2 and advice to upgrade:\n%s", code, out)
		}
	})
}
