package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"os/user"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/diskqueue"
	"github.com/peerhq/peer/agent/internal/majority"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/sandbox"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/lockclient"
)

const (
	// redisTimeout bounds the whole test of Redis.
	redisTimeout = 10 * time.Second
	// slowRedisRTT is the round-trip time above which Redis is reported as slow. It is about the
	// time that light in fibre takes to the other side of the Earth and back.
	slowRedisRTT = 200 * time.Millisecond
	// maxReplicaLag is the lag above which a replica is reported. It is Redis's default for
	// min-replicas-max-lag.
	maxReplicaLag = 10 * time.Second
)

// Settings holds the agent settings that the doctor tests.
type Settings struct {
	Name                       string
	Gossip                     cluster.Config
	HTTP, DNS, Consul, Metrics string // addresses to listen on
	DataDir                    string
	Redis                      lockclient.Config

	Warnings []string // warnings from loading the settings
	Notes    []string // the warnings about what may well be intended, which are no findings
	Err      error    // errors from loading the settings, one per line
}

// ErrReadOnce means that the settings came from a pipe, so they cannot be checked again. Callers
// wrap it as "the settings came from PIPE, %w", which explains its wording.
var ErrReadOnce = errors.New("which can be read only once")

// DiagnoseHost finds out why no agent runs on this host. It checks the settings, and the configured ports,
// data directory and Redis. The checks run with the permissions of this process.
func DiagnoseHost(ctx context.Context, s Settings) api.Diagnosis {
	d := &diagnosis{
		Schema: api.SchemaDoctor, SeenBy: s.Name, AsOf: time.Now().UTC(),
		Findings: []api.Finding{}, Notes: []api.Note{}, Members: []api.MemberWays{},
	}
	userName := "user " + strconv.Itoa(os.Geteuid())
	if u, err := user.Current(); err == nil {
		userName = "user " + u.Username
	}
	d.addNote("agent", "settings, ports, files and Redis are checked as %s", userName)
	d.checkSettings(s, "correct the setting and run `peer config validate`; until then, an agent would not start")
	d.checkPorts(ctx, s)
	if _, err := os.Stat(s.DataDir); s.DataDir != "" && errors.Is(err, fs.ErrNotExist) {
		d.addNote("data_dir", "%s does not exist yet: the agent creates it", s.DataDir)
	} else {
		d.checkDataDir(new(diskqueue.Queue), s.DataDir, true)
	}
	d.checkRedis(ctx, s.Redis)
	d.dropSettingsOKNote()
	return d.Diagnosis
}

// settingsOKNote is the text of the note that the settings loaded without errors.
const settingsOKNote = "no errors"

// dropSettingsOKNote removes settingsOKNote if any check has found a problem with the settings.
// It must run after all checks.
func (d *diagnosis) dropSettingsOKNote() {
	if slices.ContainsFunc(d.Findings, func(f api.Finding) bool { return slices.Contains(f.About, "settings") }) {
		d.Notes = slices.DeleteFunc(d.Notes, func(n api.Note) bool { return n.Text == settingsOKNote })
	}
}

// checkSettings adds a finding for each warning and error in settings. fix is the advice for the
// errors.
func (d *diagnosis) checkSettings(settings Settings, fix string) {
	for _, w := range settings.Warnings {
		d.addFinding("settings", warning.SettingsWarning, w, "correct the setting and run `peer config validate --strict`")
	}
	for _, note := range settings.Notes {
		d.addNote("settings", "%s", note)
	}
	switch {
	case errors.Is(settings.Err, ErrReadOnce):
	case settings.Err == nil:
		d.addNote("settings", settingsOKNote)
	default:
		for line := range strings.Lines(settings.Err.Error()) {
			d.addFinding("settings", warning.Settings, strings.TrimSpace(line), fix)
		}
	}
}

// checkPorts tries to listen on each port that an agent needs.
func (d *diagnosis) checkPorts(ctx context.Context, settings Settings) {
	var lc net.ListenConfig
	allFree := true
	tryListen := func(setting, network, addr string) {
		if addr == "" || addr == "none" {
			return
		}
		var l io.Closer
		var err error
		if network == "udp" {
			l, err = lc.ListenPacket(ctx, network, addr)
		} else {
			l, err = lc.Listen(ctx, network, addr)
		}
		if err == nil {
			_ = l.Close()
			return
		}
		allFree = false
		fix := cmp.Or(sandbox.PortHint(addr, err), portInUseHint(runtime.GOOS))
		if call, ok := errors.AsType[*os.SyscallError](err); ok {
			err = call.Err // the finding names the address itself
		}
		d.addFinding("settings", warning.Port, fmt.Sprintf("%s: cannot listen on %s %s: %v", setting, network, addr, err), fix)
	}
	if err := settings.Gossip.MissingAddress(ctx); err != nil {
		allFree = false
		d.addFinding("settings", warning.Port, "an agent would wait for the network: "+err.Error(), "bring the interface up, or correct the setting")
	} else if bind, err := cluster.ParseBind(settings.Gossip.Bind); err == nil { // checkSettings reports an invalid one
		tryListen("bind", "tcp", bind.String())
		tryListen("bind", "udp", bind.String())
	}
	tryListen("http.addr", "tcp", settings.HTTP)
	tryListen("dns.addr", "tcp", settings.DNS)
	tryListen("dns.addr", "udp", settings.DNS)
	tryListen("consul.addr", "tcp", settings.Consul)
	tryListen("metrics.addr", "tcp", settings.Metrics)
	if allFree {
		d.addNote("ports", "all configured ports are free")
	}
}

// checkRedis tests Redis by acquiring a lock, and adds findings about its latency, memory,
// eviction policy and replication.
func (d *diagnosis) checkRedis(ctx context.Context, c lockclient.Config) {
	if c.URL == "" {
		d.addNote("redis", "not configured, so there are no locks")
		return
	}
	if c.CAFile != "" && skipsVerification(c.URL) {
		d.addNote("redis", "its certificate is not checked, although redis.tls.ca_file is set: remove skip_verify from redis.url")
	}
	ctx, cancel := context.WithTimeout(ctx, redisTimeout)
	defer cancel()
	var forecast lockclient.Forecast
	c.OnForecast = func(f lockclient.Forecast) { forecast = f }
	s, err := lockclient.Examine(ctx, c)
	d.mu.Lock()
	if forecast.Conflict != "" { // it may be the cause of an error below
		d.Notes = append(d.Notes, api.Note{About: "redis", Text: forecast.Conflict, Warning: true})
	}
	d.Redis = &api.RedisOutcome{Addr: s.Addr, RoundTripMS: text.Millis(s.RoundTrip), Facts: s.Facts}
	d.mu.Unlock()
	var u *lockclient.UnavailableError
	switch {
	case errors.As(err, &u) && s.Keys != nil:
		d.redisUnavailable = true
		keys, fix := describeKeys(*s.Keys)
		d.addFinding("redis", warning.RedisOutOfMemory, fmt.Sprintf("locks do not work at %s: it is out of memory. %s", u.Addr, keys), fix)
		return
	case errors.As(err, &u):
		d.redisUnavailable = true
		d.addFinding("redis", warning.ForRedis(string(u.Cause)),
			fmt.Sprintf("locks do not work at %s: %v", u.Addr, text.OneLine(u.Err)), d.fixFor(u, forecast))
		return
	case errors.Is(err, lockclient.ErrNotReplicated):
		d.addFinding("redis", warning.RedisReplication, fmt.Sprintf("locks cannot be granted: redis.wait_replicas is %d, but fewer replicas respond",
			c.WaitReplicas), "start the missing replicas (`INFO replication` lists the connected ones), or lower redis.wait_replicas")
		return
	case err != nil:
		d.addFinding("redis", warning.Redis, "locks do not work: "+text.OneLine(err), "see `peer help redis`")
		return
	}
	if s.RoundTrip > slowRedisRTT {
		d.addFinding("redis", warning.RedisSlow, fmt.Sprintf("Redis is slow: a round trip takes %s", text.ShortDuration(s.RoundTrip)),
			"check its load (`SLOWLOG GET`), and the network to it")
	}
	policy := s.Facts["maxmemory_policy"]
	if policy != "" && policy != "noeviction" && s.Facts["maxmemory"] != "0" {
		outcome := "so peer refuses new ones"
		if c.AllowTwoHolders {
			outcome = "so two processes may hold the same lock"
		}
		d.addFinding("redis", warning.RedisEviction,
			"its maxmemory-policy is "+policy+": when memory is full, Redis deletes locks, "+outcome,
			"run `CONFIG SET maxmemory-policy noeviction` in Redis, and set the same policy in redis.conf")
	}
	if s.Keys != nil && policy == "noeviction" { // with eviction, full memory is normal
		keys, fix := describeKeys(*s.Keys)
		d.addFinding("redis", warning.RedisNearlyFull, "Redis uses over 80 % of its maxmemory, and cannot grant locks once it is full. "+keys, fix)
	}
	for _, r := range s.Replicas {
		if r.Lag > maxReplicaLag && c.AllowTwoHolders { // otherwise a failover is safe, and checkMajority counts the replicas
			d.addFinding("redis", warning.RedisReplicaLag,
				fmt.Sprintf("its replica %s is %s behind: a failover would lose recent locks, so two processes could hold the same lock",
					r.Addr, text.ShortDuration(r.Lag)),
				"check the load of that replica, and its connection to the primary")
		}
	}
	d.noteTokensAhead(s.TokensAhead)
	state := "work"
	if majority.StateOf(c, s.Term).PauseLeft(lockclient.DefaultTTL) > 0 {
		state = "will work after a pause"
	}
	d.addNote("redis", "locks at %s %s; a round trip takes %v", s.Addr, state, s.RoundTrip.Round(10*time.Microsecond))
	if len(s.Facts) == 0 {
		d.addNote("redis", "eviction and replication are not checked: the Redis user is not allowed to run INFO (add +info to its ACL)")
	}
	if c.AllowTwoHolders {
		d.noteDataLoss(c, s)
	} else {
		d.checkMajority(c, s, forecast)
	}
	d.checkFailover(c.Servers(), forecast)
}

// fixFor returns the advice for an error of the doctor's own client.
func (d *diagnosis) fixFor(u *lockclient.UnavailableError, f lockclient.Forecast) string {
	if errors.Is(u, lockclient.ErrNotReplicated) && len(f.Missing) > 0 {
		return strings.Join(f.Missing, "; ")
	}
	known, ok := errors.AsType[*lockclient.UnavailableError](d.agentRedisError)
	if ok && known.Addr == u.Addr && known.Cause == u.Cause && u.Cause == lockclient.CauseRefused {
		return known.Fix
	}
	return cmp.Or(u.Fix, "check the Redis log; see `peer help redis`")
}

// skipsVerification reports whether a URL of Redis turns off the check of the server's certificate.
func skipsVerification(redisURL string) bool {
	_, query, _ := strings.Cut(redisURL, "?")
	parameters, _ := url.ParseQuery(query)
	values := parameters["skip_verify"]
	if len(values) == 0 {
		return false
	}
	skips, _ := strconv.ParseBool(values[len(values)-1]) // the last value wins
	return skips
}

// portInUseHint says how to find a port's owner, with a command that comes with the system.
func portInUseHint(goos string) string {
	command := "ss -lnp"
	switch goos {
	case "darwin":
		command = "lsof -nP -i"
	case "freebsd":
		command = "sockstat -l"
	case "windows":
		command = "netstat -ano"
	}
	return "`" + command + "` shows which process uses a port: stop it, or choose another address"
}
