package config

import (
	"reflect"
	"strings"

	"github.com/peerhq/peer/internal/base/secret"
)

// Redact removes the secrets from the struct that into points to.
func Redact(into any) {
	all := reflect.ValueOf(into).Elem()
	for path, v := range fields(all) {
		if s := findSetting(path); s != nil && (s.Redact != nil || s.SecretFile) {
			v.SetString(s.redacted(v.String(), all))
		}
	}
}

// redacted returns a value of s without its secrets. all is the struct with all settings.
func (s Setting) redacted(value string, all reflect.Value) string {
	if s.SecretFile && secret.IsMisplacedKey(value) {
		return secret.Mask
	}
	if s.Redact == nil {
		return value
	}
	shown, _ := s.Redact(value)
	if hasLoneUser(value) && valueOf(all, "redis.password_file").IsZero() {
		return maskUser(shown)
	}
	return shown
}

// fileAdvice returns what to append to a hint that suggests the setting at path for the name typed. It is
// empty unless that setting names a secret's file, and the user seems to have given the secret itself.
func fileAdvice(typed, path string) string {
	s := findSetting(path)
	if s == nil || !s.SecretFile || strings.Contains(strings.ToLower(typed), "file") {
		return ""
	}
	return " " + secret.FileAdvice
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
