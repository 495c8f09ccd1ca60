package lockclient

import (
	"context"
	"errors"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/lockclient/internal/failover"
)

const (
	// testLock is the name of the lock that Examine and Mark take.
	testLock    = "peer doctor"
	testLockTTL = 2 * time.Second // frees the lock of Mark if the process is killed
)

// Server is the result of Examine.
type Server struct {
	Addr      string        // address of Redis, without credentials
	RoundTrip time.Duration // shortest of three pings
	// Facts are the fields of Redis's INFO that matter for locks, by their names there. Nil if the
	// user may not run INFO.
	Facts map[string]string
	// Replicas are the connected replicas, from INFO.
	Replicas []Replica
	// Keys counts the keys in the database, to show what fills it. It is nil unless Redis is out of
	// memory, or uses four fifths of its maxmemory.
	Keys *KeyCount
	// Term describes the primary, and is zero with Config.AllowTwoHolders.
	Term Term
	// TokensAhead is how far the fencing tokens are ahead of the server's clock, as they stay after that clock
	// was ahead. A loss of data would lower them by that much.
	TokensAhead time.Duration
}

// Replica is a replica of a Redis.
type Replica struct {
	Addr string
	Lag  time.Duration // time since its last acknowledgement, in whole seconds
}

// infoFields are the fields of INFO that Examine reports as Server.Facts.
var infoFields = []string{
	"redis_version", "valkey_version", "redis_mode", "os", "uptime_in_seconds",
	"role", "connected_slaves", "master_link_status", "min_slaves_good_slaves",
	"used_memory", "maxmemory", "maxmemory_policy", "evicted_keys",
	"aof_enabled", "rdb_last_bgsave_status", "loading",
	"connected_clients", "blocked_clients", "maxclients", "rejected_connections", "instantaneous_ops_per_sec",
}

// Examine checks whether locks work in the Redis of cfg, including the ACL permissions that they
// need. Over new connections it pings all primaries, acquires a test lock, waits for it, hands it
// over and releases it. The error tells why locks do not work, and where. A new primary that only
// has to wait (see Term) is no error.
func Examine(ctx context.Context, cfg Config) (Server, error) {
	cfg.OnEvent = nil
	cfg.Logger = nil
	onForecast := cfg.OnForecast
	cfg.OnForecast = nil
	c, err := Start(cfg)
	if err != nil {
		return Server{}, err
	}
	defer c.Close()
	if onForecast == nil || !c.store.HasSentinels() {
		return c.examine(ctx)
	}
	survey := make(chan failover.Survey, 1)
	go func() { survey <- c.examineFailover(ctx) }()
	s, err := c.examine(ctx)
	onForecast(c.judge(<-survey, s.Term))
	return s, err
}

func (c *Client) examine(ctx context.Context) (s Server, err error) {
	s.Addr = c.store.Addr
	for i := range 3 {
		took, err := c.store.Ping(ctx)
		if err != nil {
			return s, asUnavailable(err, "")
		}
		if i == 0 || took < s.RoundTrip {
			s.RoundTrip = took
		}
	}
	if c.cfg.QuietAfterStart > 0 { // report the quiet time, which checkHandover would wait for
		_, err := c.Mark(ctx)
		if u, ok := errors.AsType[*UnavailableError](err); ok && u.Cause == CauseStarted {
			return s, acquireError{err: err}
		}
	}
	s.Term, err = c.examineTerm(ctx)
	if err == nil {
		s.TokensAhead, err = c.checkHandover(ctx)
	}
	if err != nil {
		if u, ok := errors.AsType[*UnavailableError](err); ok && u.Cause == CauseMemory {
			s.Keys = c.countKeys(ctx)
		}
		return s, err
	}
	info, err := c.store.Info(ctx)
	if info != "" {
		s.Facts = parseInfoFields(info)
		s.Replicas = replicasOf(info)
	}
	if nearlyFull(s.Facts) {
		s.Keys = c.countKeys(ctx)
	}
	return s, asUnavailable(err, "")
}

// examineTerm tests the majority, for which checkHandover would keep waiting.
func (c *Client) examineTerm(ctx context.Context) (Term, error) {
	if err := c.awaitVerdict(ctx); err != nil || c.servers == 0 {
		return Term{}, err
	}
	term, err := c.confirmTerm(ctx)
	if err == nil && term.Evicts && term.Age < c.cfg.TTL {
		err = c.evictionError()
	}
	return termOf(term), err
}

// nearlyFull reports whether Redis uses four fifths of its maxmemory.
func nearlyFull(facts map[string]string) bool {
	used, _ := strconv.ParseInt(facts["used_memory"], 10, 64)
	limit, _ := strconv.ParseInt(facts["maxmemory"], 10, 64)
	return limit > 0 && used >= limit/5*4
}

// Mark leaves a marker in Redis: it takes and releases a test lock, and returns the lock's fencing
// token. Use it to check whether two clients share a keyspace: call Mark on one, then Marked on the
// other. They do if Marked returns this token or a later one.
func (c *Client) Mark(ctx context.Context) (fence uint64, err error) {
	r, err := c.newRequest(testLock, false, []Option{WithTTL(testLockTTL), advisory})
	if err != nil {
		return 0, err
	}
	if !c.store.tasks.Begin() {
		return 0, ErrClosed
	}
	defer c.store.tasks.End()
	c.requests.add(r)
	a, _, err := c.sendAcquire(ctx, r)
	c.requests.remove(r)
	if r.mayBeInRedis {
		c.store.withdrawRequest(&r.Request, 0)
	}
	// If another client holds testLock, a.Fence is that client's token. It is the newest, so it
	// serves as a marker too.
	return a.Fence, err
}

// advisory marks the requests for testLock, which guards no work.
var advisory = Private(private.LockOptions{Advisory: true}).Option()

// Marked returns the fencing token of the last Mark by any client, or 0 if Redis knows of none.
func (c *Client) Marked(ctx context.Context) (fence uint64, err error) {
	info, err := c.Inspect(ctx, testLock)
	return info.Fence, err
}

// checkHandover acquires testLock twice, so that the second request waits in the queue and is
// granted the lock when the first releases it. It returns how far the first token was ahead of the clock.
func (c *Client) checkHandover(ctx context.Context) (tokensAhead time.Duration, err error) {
	// The test lock must survive the delays that the client's other locks survive. But if the
	// process is killed, it should not keep the next check waiting for longer than this one may take.
	ttl := c.cfg.TTL
	if deadline, ok := ctx.Deadline(); ok {
		ttl = min(ttl, time.Until(deadline))
	}
	withTTL := WithTTL(max(ttl, testLockTTL))
	first, err := c.Acquire(ctx, testLock, withTTL, advisory)
	if err != nil {
		return 0, err
	}
	defer first.Release(ctx)
	if info, _ := c.Inspect(ctx, testLock); len(info.Holds) > 0 { // the next request reports an outage
		hold := info.Holds[0]
		tokensAhead = max(time.UnixMicro(int64(hold.Fence)).Sub(hold.Since), 0).Truncate(time.Millisecond)
	}
	queued := make(chan struct{}, 1)
	done := make(chan error, 1)
	go func() {
		second, err := c.Acquire(ctx, testLock, withTTL, advisory, OnWait(func(Waiting) {
			select {
			case queued <- struct{}{}:
			default:
			}
		}))
		if err == nil {
			err = second.Release(ctx)
		}
		done <- err
	}()
	select {
	case <-queued:
	case err := <-done:
		return tokensAhead, err
	}
	return tokensAhead, errors.Join(first.Release(ctx), <-done)
}

// parseInfoFields extracts infoFields from the KEY:VALUE lines of an INFO reply.
func parseInfoFields(info string) map[string]string {
	out := map[string]string{}
	for line := range strings.Lines(info) {
		if k, v, ok := strings.Cut(strings.TrimSpace(line), ":"); ok && slices.Contains(infoFields, k) {
			out[k] = v
		}
	}
	return out
}

// replicaLine matches a replica in INFO, of Redis and Valkey.
var replicaLine = regexp.MustCompile(`(?m)^slave\d+:ip=([^,]*),port=(\d+),.*\blag=(\d+)`)

// replicasOf returns the replicas that an INFO reply lists.
func replicasOf(info string) (out []Replica) {
	for _, m := range replicaLine.FindAllStringSubmatch(info, -1) {
		lag, _ := strconv.ParseUint(m[3], 10, 32) // an overflow yields the maximum
		out = append(out, Replica{Addr: net.JoinHostPort(m[1], m[2]), Lag: time.Duration(lag) * time.Second})
	}
	return out
}
