// Package manual embeds the pages of the manual in peer.
package manual

import (
	"embed"
	"regexp"
	"strings"
)

// files contains the topic pages of the manual. They are the source of `peer help TOPIC` and of the
// man pages, and are also readable as plain Markdown. The first line of a page is its title.
// README.md is their index for readers of the source; `peer help` has its own.
//
//go:embed [a-z]*.md
var files embed.FS

// Topics are the names of the pages, in the order in which a new user needs them.
var Topics = []string{
	"start", "moving", "install", "systemd", "kubernetes", "autoscaling", "configuration", "network", "security", "membership", "keys",
	"discovery", "checks", "dns", "consul", "balancing", "locking", "cron", "scheduling", "leaders", "runs", "redis", "outages",
	"python", "node", "go", "clients", "testing", "http", "troubleshooting", "warnings", "monitoring", "alerts", "metrics", "capacity",
	"upgrading", "declined",
}

// linkPattern matches a link to a page, a section or a source file, but not Go code such as f[T](x).
const linkPattern = `\[([^\[\]]+)\]\((?:[a-z]+\.md|#|\.\./)[^)\s]*\)`

// Page returns the page called name, and false if there is none. Links are reduced to their text,
// because a terminal cannot follow them.
func Page(name string) (page string, ok bool) {
	text, err := files.ReadFile(name + ".md")
	return regexp.MustCompile(linkPattern).ReplaceAllString(string(text), "$1"), err == nil
}

// Title returns the first line of a page without the leading #.
func Title(page string) string {
	first, _, _ := strings.Cut(page, "\n")
	return strings.TrimPrefix(first, "# ")
}
