package config

import (
	"cmp"
	"fmt"
	"strings"
)

// synonyms maps keys that users guess, or know from other tools, to the paths of our settings.
var synonyms = map[string]string{
	"seed":           "join",
	"seeds":          "join",
	"peers":          "join",
	"members":        "join",
	"retry_join":     "join",
	"start_join":     "join",
	"node_name":      "name",
	"hostname":       "name",
	"bind_addr":      "bind",
	"advertise_addr": "advertise",
	"datacenter":     "cluster",
	"node_meta":      "tags",
	"labels":         "tags",
	"http.listen":    "http.addr",
	"http.port":      "http.addr",
	"dns.port":       "dns.addr",
	"consul.port":    "consul.addr",
	"metrics.port":   "metrics.addr",
	"redis.addr":     "redis.url",
	"redis.host":     "redis.url",
	"redis.port":     "redis.url",
}

// shapeHint returns an example of the mapping that belongs at path, to append to an error, or "".
// It never repeats the user's value, which may contain a password.
func shapeHint(path string) string {
	switch {
	case strings.HasSuffix(path, "].check"), strings.Contains(path, "].checks["):
		return "; for example, {http: URL} or {tcp: HOST:PORT}"
	case strings.HasPrefix(path, "services["):
		return "; for example, {name: web, port: 8080}"
	}
	// The first setting of a group is its main one.
	for _, s := range Settings {
		if key, ok := strings.CutPrefix(s.Path, path+"."); ok {
			return fmt.Sprintf("; write a setting such as %q on the next line, indented", key+": "+cmp.Or(s.Example, s.Default))
		}
	}
	return ""
}
