package lockclient

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
)

// The default and the limits of a time to live.
const (
	DefaultTTL = 15 * time.Second
	MinTTL     = 100 * time.Millisecond
	MaxTTL     = 24 * time.Hour
)

// Config configures a Client. The zero value of every field but URL means its
// default.
type Config struct {
	// URL is the address of Redis: redis://[user:password@]host:port[/db], or
	// unix:///path[?db=n]. redis+sentinel://host,host/NAME[/db] is the primary that
	// Sentinels know as NAME, with the parameters sentinel_username and
	// sentinel_password. redis+cluster://host,host is a Cluster of Redis 7 or later. With
	// rediss instead of redis the connection uses TLS. Required. It is never logged.
	URL string
	// TLS is used if URL begins with rediss. Default: the system's certificate
	// authorities, and no client certificate.
	TLS *tls.Config
	// CAFile, CertFile and KeyFile are PEM files, used if TLS is nil: the certificate
	// authorities, and a client certificate with its key. A key file that others may read
	// is refused.
	CAFile, CertFile, KeyFile string
	// Username is the user of the Redis ACL. Default: that of URL.
	Username string
	// PasswordFile contains the password; a final newline is removed. A file that others
	// may read is refused. Each new connection reads it again, so the password can be
	// changed while clients run. Default: the password in URL.
	PasswordFile string
	// Prefix is the beginning of every key and channel, so that clusters can share a
	// Redis. Braces, bars, spaces and control characters are not allowed. Default: "peer:".
	Prefix string
	// Node, PID and Command are shown to people as the holder of a lock. Command has no
	// arguments. Default: the host name, this process and its program's name.
	Node    string
	PID     int
	Command string
	// TTL is how long a lock remains held after its holder has died. Default: 15 s.
	TTL time.Duration
	// WaitReplicas is how many replicas must confirm a grant. If they do not within a
	// quarter of the time to live, at least 100 ms, the lock is released and the error is
	// ErrNotReplicated. This makes it less likely that a failover loses a grant, but not
	// impossible: a replica that did not confirm may be promoted. It costs two round
	// trips. Default: 0.
	WaitReplicas int
	// QuietAfterStart is how long after a start of Redis no lock is granted. If it is at
	// least the longest time to live in use, two clients cannot hold a lock when Redis
	// restarts without its data. All clients must set it, and their user needs the right
	// +info. Default: 0.
	QuietAfterStart time.Duration
	// Dial opens connections, for instance through an in-memory network. Default: a
	// net.Dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// Logger receives a line when Redis goes down or comes back. Default: none.
	Logger hclog.Logger
	// OnEvent is called for every event, in order, from one goroutine. It may
	// use the client, but must not call Close. Default: none.
	OnEvent func(Event)
	// Rand is the source of the client's random ID. Default: crypto/rand.Reader.
	Rand io.Reader

	files *contents // the contents of the files above
	dials bool      // Dial is the default
}

func (c Config) withDefaults() Config {
	if c.Prefix == "" {
		c.Prefix = "peer:"
	}
	if c.Node == "" {
		c.Node, _ = os.Hostname()
		if c.Node == "" {
			c.Node = "localhost"
		}
	}
	if c.PID == 0 {
		c.PID = os.Getpid()
	}
	if c.Command == "" && len(os.Args) > 0 {
		c.Command = filepath.Base(os.Args[0])
	}
	if c.TTL == 0 {
		c.TTL = DefaultTTL
	}
	if c.Dial == nil {
		d := &net.Dialer{Timeout: dialTimeout, KeepAlive: 15 * time.Second}
		c.Dial, c.dials = d.DialContext, true
	}
	if c.files == nil {
		c.files = new(contents)
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	if c.Rand == nil {
		c.Rand = rand.Reader
	}
	return c
}

// Validate returns all mistakes for which Start would refuse c as one error. It reads the
// files, but does not connect. Start reads them again, so they must not be pipes here.
func (c Config) Validate() error {
	c = c.withDefaults()
	err := c.validate()
	if c.URL != "" {
		_, bad := options(c)
		err = errors.Join(err, bad)
	}
	return err
}

// validate returns all mistakes in c as one error, except those in URL and the files.
func (c Config) validate() error {
	var errs []error
	if c.URL == "" {
		errs = append(errs, errors.New("no redis url: give one such as redis://127.0.0.1:6379"))
	}
	if strings.ContainsFunc(c.Prefix, func(r rune) bool { return r <= ' ' || r == 0x7f || strings.ContainsRune("{|}", r) }) {
		errs = append(errs, fmt.Errorf("prefix %q: braces, bars, spaces and control characters are not allowed in it", c.Prefix))
	}
	if err := checkTTL(c.TTL); err != nil {
		errs = append(errs, err)
	}
	if c.QuietAfterStart < 0 || c.WaitReplicas < 0 {
		errs = append(errs, errors.New("a quiet period or a number of replicas cannot be negative"))
	}
	return errors.Join(errs...)
}

func checkTTL(ttl time.Duration) error {
	if ttl < MinTTL || ttl > MaxTTL {
		return fmt.Errorf("%w: %v: use %v to %v", ErrBadTTL, ttl, MinTTL, MaxTTL)
	}
	return nil
}

// meta describes the holder of a lock for people. It is stored with the lock.
type meta struct {
	Node    string `json:"node"`
	PID     int    `json:"pid"`
	Command string `json:"cmd,omitempty"`
	TTL     int64  `json:"ttl_ms"`
	Shared  bool   `json:"shared,omitempty"`
	Via     string `json:"via,omitempty"`
}

func (c Config) meta(ttl time.Duration, shared bool, via string) string {
	b, err := json.Marshal(meta{Node: c.Node, PID: c.PID, Command: c.Command, TTL: ttl.Milliseconds(), Shared: shared, Via: via})
	if err != nil {
		panic(err) // strings and numbers always marshal
	}
	return strings.ReplaceAll(string(b), "|", `\u007c`) // a | ends what is before it in a record
}

// An Option changes one call of Acquire, TryAcquire or Do.
type Option func(*request)

// WithTTL sets how long the lock remains held after its holder has died, instead of
// Config.TTL: 100 ms to 24 h.
func WithTTL(ttl time.Duration) Option { return func(r *request) { r.ttl = ttl } }

// WithCommand sets the command that people see as the holder, instead of Config.Command.
// It should have no arguments, which may be secret.
func WithCommand(command string) Option { return func(r *request) { r.command = &command } }

// WithPID sets the process that people see as the holder, instead of Config.PID.
func WithPID(pid int) Option { return func(r *request) { r.pid = pid } }

// Via sets who takes the lock for its holder, such as "agent". People see it.
func Via(who string) Option { return func(r *request) { r.via = who } }

// Shared makes the lock shared, as by readers: it is compatible with other shared
// holders, and excludes exclusive ones. All wait in one queue, so an exclusive waiter
// does not wait for readers that come later.
func Shared() Option { return func(r *request) { r.limit = "0" } }

// Slots makes the lock a semaphore: at most n clients hold it at the same time. All
// clients of one semaphore should use the same n.
func Slots(n int) Option { return func(r *request) { r.limit = strconv.Itoa(max(n, 1)) } }

// OnWait sets a function that is called when the lock is not free, and again whenever the
// position in the queue or the holder has changed. It runs on the goroutine that calls
// Acquire, and delays it.
func OnWait(f func(Waiting)) Option { return func(r *request) { r.onWait = f } }

// Waiting is the state of a waiter.
type Waiting struct {
	Position int    // in the queue, from 1
	Holder   Holder // of the lock

	c *Client
	r *request
}
