package config

import (
	"regexp"
	"strings"
	"sync"

	"github.com/peerhq/peer/internal/app/checks"
	"github.com/peerhq/peer/internal/base/secret"
)

// RedactedText is shown in place of the value of a health check's HTTP header, which may be a
// secret.
const RedactedText = "(not shown)"

// checkPathPattern matches the path of a key in a service's health check, such as
// services[0].check.header.Authorization. Its submatches are the key ("header") and the rest
// (".Authorization").
var checkPathPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?s)^services\[\d+\]\.(?:check|checks\[\d+\])\.(\w+)(.*)`)
})

// splitCheckPath returns the two submatches of checkPathPattern. It returns "" if path is not
// inside a health check.
func splitCheckPath(path string) (key, rest string) {
	if m := checkPathPattern().FindStringSubmatch(path); m != nil {
		return m[1], m[2]
	}
	return "", ""
}

// warnHealthCheck examines n, the YAML value at path, if it belongs to a health check. It warns
// about a header that looks like a credential, if other users may read the configuration file.
// It also warns about an unusable ca_file. That is not an error, because a service may create
// the CA file when it starts.
func (l *loader) warnHealthCheck(n *node, path string) {
	switch key, headerName := splitCheckPath(path); key {
	case "header":
		for _, word := range []string{"auth", "cookie", "key", "pass", "secret", "token"} {
			if strings.Contains(strings.ToLower(headerName), word) && secret.CheckPrivate(n.at.Name) != nil {
				l.warn(n.at, path, "it looks like a secret, and others may read this file: move the service to a file in conf.d with mode 600")
				return
			}
		}
	case "ca_file":
		if _, err := checks.ReadCAFile(n.text); err != nil && n.text != "" {
			l.warn(n.at, path, "%v; the check fails until this is fixed", err)
		}
	}
}
