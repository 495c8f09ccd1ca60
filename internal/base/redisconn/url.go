package redisconn

import (
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"
)

var errMalformed = errors.New(
	"it is malformed: use redis://:PASSWORD@HOST:PORT, and in a password write # ? / % & ; and a space as %23 %3F %2F %25 %26 %3B and %20, or use a password file")

// ParseURL parses lockclient's Config.URL. Its errors contain no part of the URL that may be a
// password.
func ParseURL(raw string) (*redis.UniversalOptions, error) {
	raw, hosts := cutHosts(raw)
	u, err := url.Parse(raw)
	if err != nil {
		return nil, errMalformed
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil || hasSplitPassword(raw, u, query) {
		return nil, errMalformed
	}
	scheme, kind, _ := strings.Cut(u.Scheme, "+")
	opt := &redis.UniversalOptions{}
	if u.User != nil {
		opt.Username = u.User.Username()
		opt.Password, _ = u.User.Password()
	}
	secure, known := schemes[scheme]
	switch {
	case scheme == "unix" && kind == "":
		if !strings.HasPrefix(u.Path, "/") || hosts != "" || query.Has("addr") || query.Has(masterName) {
			return nil, errors.New("it must name one socket: use unix:///path/to/redis.sock")
		}
		opt.Addrs = []string{u.Path}
		return opt, applyParameters(opt, kind, query)
	case u.Opaque != "" || !known || !slices.Contains([]string{"", "sentinel", "cluster"}, kind):
		return nil, errors.New("unknown scheme: use redis://, rediss:// or unix://, or one of the first two with +sentinel or +cluster")
	case secure:
		opt.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	port := "6379"
	db := strings.Trim(u.Path, "/")
	switch {
	case kind == "sentinel":
		port = "26379"
		opt.MasterName, db, _ = strings.Cut(db, "/")
	case kind == "" && query.Has(masterName):
		opt.MasterName = query.Get(masterName)
		opt.SentinelUsername = opt.Username
		opt.SentinelPassword = opt.Password
		opt.Username = ""
		opt.Password = ""
	default:
		opt.IsClusterMode = kind == "cluster" || query.Has("addr") // go-redis's Cluster URLs use addr
	}
	if opt.MasterName == "" && (kind == "sentinel" || query.Has(masterName)) {
		return nil, errors.New("it names no primary: use redis+sentinel://host1,host2/NAME")
	}
	for _, host := range append(strings.Split(hosts, ","), query["addr"]...) {
		addr, err := hostPort(host, port)
		if err != nil {
			return nil, err
		}
		opt.Addrs = append(opt.Addrs, addr)
	}
	if len(opt.Addrs) > 1 && opt.MasterName == "" && !opt.IsClusterMode {
		return nil, errors.New("it names several hosts: use redis+sentinel:// or redis+cluster://")
	}
	if err := parseDB(opt, db); err != nil {
		return nil, err
	}
	return opt, applyParameters(opt, kind, query)
}

// hasSplitPassword reports whether a password in the URL raw, parsed as u and query, seems to
// contain an unescaped #, ? or /. Such a character ends the host part early, so that the beginning
// of the password would be dialled as a host.
func hasSplitPassword(raw string, u *url.URL, query url.Values) bool {
	secretBeforeFragment := strings.Contains(raw, "#") && hasSecret(query)
	if hasStrayAt(u.RawQuery) || strings.Contains(u.Fragment, "@") || secretBeforeFragment {
		return true
	}
	if u.Scheme == "unix" { // the path of a socket may contain an @
		return u.User != nil && strings.Contains(u.Path, "@/")
	}
	return strings.Contains(u.Path, "@")
}

// schemes maps each URL scheme for TCP to whether it uses TLS.
var schemes = map[string]bool{"redis": false, "rediss": true, "valkey": false, "valkeys": true}

// RedactURL returns a URL without its passwords, and whether it had any.
func RedactURL(raw string) (shown string, secret bool) {
	if _, err := ParseURL(raw); err != nil {
		if passwordFreeURL().MatchString(raw) {
			return raw, false
		}
		return "(malformed, not shown)", passwordInURL().MatchString(raw)
	}
	rest, hosts := cutHosts(raw)
	u, err := url.Parse(rest)
	if err != nil {
		return "(malformed, not shown)", true // cannot happen: ParseURL has parsed it
	}
	shown = u.Scheme + "://"
	if u.User != nil {
		_, secret = u.User.Password()
		if name := u.User.Username(); name != "" {
			shown += url.User(name).String() + "@"
		}
	}
	shown += hosts + u.EscapedPath()
	query := u.Query()
	secret = secret || hasSecret(query)
	for _, name := range secretParameters {
		query.Del(name)
	}
	if len(query) > 0 {
		shown += "?" + query.Encode()
	}
	return shown, secret
}

// passwordFreeURL matches a URL that has no room for a password: only a scheme, a host, a port and
// a path.
var passwordFreeURL = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^([\w+]+://)?([\w.-]+(:\d{1,5})?)?(/[\w./-]*)?$`)
})

// passwordInURL matches a URL, even a malformed one, that has a password before its host, or a
// parameter that is named like one.
var passwordInURL = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?is)(?:://.*:|:[^/]).*@|[?&;][\w-]*(?:password|secret|token|auth)=`)
})

// cutHosts splits the host list off a URL, because net/url does not support several.
func cutHosts(raw string) (rest, hosts string) {
	from := strings.Index(raw, "://") + len("://")
	if from < len("://") {
		return raw, ""
	}
	to := len(raw)
	if i := strings.IndexAny(raw[from:], "/?#"); i >= 0 {
		to = from + i
	}
	from += strings.LastIndex(raw[from:to], "@") + 1
	return raw[:from] + raw[to:], raw[from:to]
}

// hostPort returns host as host:port. A missing port defaults to port, and an empty host to
// localhost.
func hostPort(host, port string) (string, error) {
	h, p, err := net.SplitHostPort(host)
	if err != nil {
		h = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
		p = port
	}
	badHost := strings.ContainsAny(h, ":=") && net.ParseIP(h) == nil
	if n, err := strconv.ParseUint(p, 10, 16); err != nil || n == 0 || badHost {
		return "", errors.New("bad host or port: use host:port, port from 1 to 65535")
	}
	if h == "" {
		h = "localhost"
	}
	return net.JoinHostPort(h, p), nil
}

// Address returns the address of Redis for display.
func Address(opt *redis.UniversalOptions) string {
	addrs := strings.Join(opt.Addrs, ",")
	if opt.MasterName != "" {
		return opt.MasterName + " of " + addrs
	}
	return addrs
}
