package redisconn

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

const (
	sentinelPassword = "sentinel_password"
	// masterName marks a URL in the format of go-redis's ParseFailoverURL. In that format the user
	// and the password before the host belong to the Sentinels, and the credentials of Redis are
	// parameters.
	masterName = "master_name"
)

// secretParameters are removed from a URL that is shown.
var secretParameters = []string{sentinelPassword, "password"}

func hasSecret(query url.Values) bool { return slices.ContainsFunc(secretParameters, query.Has) }

// applyParameters applies the query parameters of a URL to opt, which already contains the rest of
// the URL. kind is the part of the scheme after the +: "sentinel", "cluster" or empty.
func applyParameters(opt *redis.UniversalOptions, kind string, query url.Values) error {
	for _, name := range slices.Sorted(maps.Keys(query)) {
		values := query[name]
		value := values[len(values)-1] // the last value wins, as in go-redis
		var err error
		switch {
		case name == "addr", name == masterName && kind == "": // ParseURL has read them
		case name == "db":
			err = parseDB(opt, value)
		case name == "skip_verify" && opt.TLSConfig != nil:
			opt.TLSConfig.InsecureSkipVerify, err = strconv.ParseBool(value)
			if err != nil {
				err = errors.New("the parameter skip_verify is neither true nor false")
			}
		case name == "sentinel_username" && opt.MasterName != "":
			opt.SentinelUsername = query.Get(name)
		case name == sentinelPassword && opt.MasterName != "":
			opt.SentinelPassword = query.Get(name)
		case name == "username" && query.Has(masterName):
			opt.Username = value
		case name == "password" && query.Has(masterName):
			opt.Password = value
		default:
			err = checkTuning(name, value, hasSecret(query))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkTuning returns nil for a parameter that tunes a client of go-redis: its pool, timeouts,
// retries or reads from replicas. Such parameters are accepted but ignored, because locks need
// their own values. Any other parameter is an error. besideSecret means that the query also has a
// password. Then name may be the rest of a password with an unescaped &, and must not be shown.
func checkTuning(name, value string, besideSecret bool) error {
	switch name {
	case "username", "password":
		return fmt.Errorf("the parameter %s is only for a URL with master_name: write redis://USER:PASSWORD@HOST", name)
	case "sentinel_username", sentinelPassword:
		return fmt.Errorf("the parameter %s is only for Sentinels: write redis+sentinel://HOST,HOST/NAME", name)
	case masterName:
		return errors.New("the parameter master_name is only for redis:// and rediss://")
	case "skip_verify":
		return errors.New("the parameter skip_verify is only for TLS: write rediss://")
	case "ssl_cert_reqs": // this and the next are redis-py's, and common in Celery's URLs
		return errors.New("the parameter ssl_cert_reqs is not supported: remove it, and set redis.tls.ca_file " +
			"if Redis has a private CA; skip_verify=true accepts any certificate, as CERT_NONE does")
	case "ssl_ca_certs", "ssl_certfile", "ssl_keyfile":
		return fmt.Errorf("the parameter %s is not supported: name the files in redis.tls.ca_file, redis.tls.cert_file and redis.tls.key_file", name)
	}
	switch {
	case goRedisAccepts(name, value):
		return nil
	case goRedisAccepts(name, ""):
		return fmt.Errorf("go-redis refuses the value of the parameter %s: remove it, since it has no effect on locks", name)
	case besideSecret:
		return errors.New("it has an unknown parameter; in a password write & as %26")
	}
	// Other libraries call db "database" or "index". Without the parameter, the URL would select database 0.
	return fmt.Errorf("it has the unknown parameter %q: if that selects the database, rename it to db, and otherwise remove it; "+
		"`peer help redis` lists the supported parameters", name)
}

// goRedisAccepts reports whether one of go-redis's parsers accepts a parameter.
func goRedisAccepts(name, value string) bool {
	probe := "redis://host?" + url.Values{name: {value}}.Encode()
	_, single := redis.ParseURL(probe)
	_, cluster := redis.ParseClusterURL(probe)
	_, failover := redis.ParseFailoverURL(probe)
	return single == nil || cluster == nil || failover == nil
}

// hasStrayAt reports whether a query has an @ outside any credential parameter. Such an @ is the
// end of a password that contains a ?, and the beginning of that password would be dialled as a
// host.
func hasStrayAt(rawQuery string) bool {
	for pair := range strings.SplitSeq(rawQuery, "&") {
		name, _, _ := strings.Cut(pair, "=")
		credential := slices.Contains(secretParameters, name) || name == "username" || name == "sentinel_username"
		if !credential && strings.Contains(pair, "@") {
			return true
		}
	}
	return false
}

// parseDB parses the number of a database. An empty one changes nothing.
func parseDB(opt *redis.UniversalOptions, db string) error {
	if db == "" {
		return nil
	}
	n, err := strconv.ParseUint(db, 10, 16)
	switch {
	case err != nil:
		return errors.New("the database is not a number")
	case opt.IsClusterMode && n != 0:
		return errors.New("a cluster has no databases to choose from")
	}
	opt.DB = int(n)
	return nil
}
