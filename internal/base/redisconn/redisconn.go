// Package redisconn turns peer's Redis settings into the options of a go-redis client. It parses the
// URL, and reads the files with passwords and certificates. It also asks a Sentinel for its view of a
// primary. Package lockclient and the command `peer redis` share it, so that both read the settings in
// the same way.
package redisconn

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/base/naming"
)

// Settings say where Redis is, and how to log in.
type Settings struct {
	URL        string
	Username   string
	ServerName string      // name that certificates must have; default: the dialled host
	TLS        *tls.Config // replaces the certificates in Files
	Files      *Files
}

// Options returns the addresses, credentials and TLS configuration that s describes. It loads s.Files,
// but leaves their contents there, because they may change while a client runs. It is no method, because
// then every user of Settings would reach go-redis's clients; see lockclient/connection.go.
func Options(s Settings) (*redis.UniversalOptions, error) {
	opt, err := ParseURL(s.URL)
	switch {
	case err != nil:
		return nil, fmt.Errorf("parse redis url: %w", err)
	case s.ServerName != "" && opt.TLSConfig == nil:
		return nil, errors.New(
			naming.Choose("Config.ServerName", "a TLS server name") + " is given, but the url does not enable TLS: write rediss:// instead of redis://")
	case s.Files.Paths.SentinelPassword != "" && opt.MasterName == "":
		return nil, errors.New(naming.Choose("Config.SentinelPasswordFile", "a password file for Sentinels") +
			" is given, but the url lists no Sentinels: write redis+sentinel:// in it")
	case s.TLS != nil && opt.TLSConfig != nil:
		s.Files.Paths.CA = ""
		s.Files.Paths.Cert = ""
		s.Files.Paths.Key = ""
		opt.TLSConfig = s.TLS
	}
	if s.Username != "" {
		opt.Username = s.Username
	}
	return opt, s.Files.Load(opt.TLSConfig != nil)
}

// ListsSentinels reports whether url is valid, and names its primary through Sentinels. Inlined, it would make
// its callers reach go-redis's clients.
//
//go:noinline
func ListsSentinels(url string) bool {
	opt, err := ParseURL(url)
	return err == nil && opt.MasterName != ""
}

// HasACLUsers reports whether opt logs in to Redis or to the Sentinels as another user than the default.
func HasACLUsers(opt *redis.UniversalOptions) bool {
	return cmp.Or(opt.Username, "default") != "default" || cmp.Or(opt.SentinelUsername, "default") != "default"
}
