package config

import (
	"reflect"
	"strings"

	"github.com/peerhq/peer/internal/secret"
)

// Redact removes the secrets from the struct that into points to.
func Redact(into any) {
	all := reflect.ValueOf(into).Elem()
	for path, v := range fields(all) {
		if s := findSetting(path); s != nil && s.Redact != nil {
			v.SetString(s.redacted(v.String(), all))
		}
	}
}

// redacted returns a value of s without its secrets. all is the struct with all settings.
func (s Setting) redacted(value string, all reflect.Value) string {
	if s.Redact == nil {
		return value
	}
	shown, _ := s.Redact(value)
	if hasLoneUser(value) && valueOf(all, "redis.password_file").IsZero() {
		return maskUser(shown)
	}
	return shown
}

// hasLoneUser reports whether url has a user name but no password. redis-cli takes such a name for
// the password, so that is what it often is.
func hasLoneUser(url string) bool {
	_, rest, _ := strings.Cut(url, "://")
	user, _, found := strings.Cut(rest, "@")
	return found && user != "" && !strings.ContainsAny(user, ":/?")
}

// maskUser masks the user name in a result of lockclient.RedactURL.
func maskUser(url string) string {
	if !hasLoneUser(url) {
		return url
	}
	scheme, rest, _ := strings.Cut(url, "://")
	_, hosts, _ := strings.Cut(rest, "@")
	return scheme + "://" + secret.Mask + "@" + hosts
}
