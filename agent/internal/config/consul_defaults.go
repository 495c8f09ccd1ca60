package config

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/internal/consul"
	"github.com/peerhq/peer/internal/app/checks"
)

// ErrConsulDefaults is wrapped by the warning that a key has given the checks of a service Consul's
// defaults. Unlike other warnings, it may describe exactly what the user wants.
var ErrConsulDefaults = errors.New("its checks have Consul's defaults")

// consulDefaults lists the keys of a check whose default is not peer's.
var consulDefaults = []struct{ key, difference string }{
	{"failures_before_critical", fmt.Sprintf("fall 1 instead of %d", checks.DefaultFall)},
	{"success_before_passing", fmt.Sprintf("rise 1 instead of %d", checks.DefaultRise)},
	{"timeout", fmt.Sprintf("timeout 10s instead of at most %v", checks.DefaultTimeout)},
}

// peerKeys maps the normalized keys of Consul that peer has under another name to that name.
var peerKeys = map[string]string{
	"address":                        "addr",
	"weights":                        "weight",
	"checkid":                        "id",
	"successbeforepassing":           "rise",
	"failuresbeforecritical":         "fall",
	"deregistercriticalserviceafter": "expire_after",
}

// warnConsulDefaults warns if consulOnlyKey, which makes the entry n of services a Consul
// definition, changes a default of its checks. serviceType is the struct of such an entry.
func (l *loader) warnConsulDefaults(n, consulOnlyKey *node, path string, serviceType reflect.Type) {
	var unset, differences []string
	for _, d := range consulDefaults {
		usesDefault := func(check *node) bool {
			return hasConsulKey(check, "interval") && !hasConsulKey(check, d.key) // a ttl check has no interval
		}
		if slices.ContainsFunc(checksOf(n), usesDefault) {
			unset = append(unset, d.key)
			differences = append(differences, d.difference)
		}
	}
	if len(unset) == 0 {
		return
	}
	fix := "remove it"
	if key := peerKeyFor(consulOnlyKey.text, serviceType); key != "" {
		fix = "write " + key
	}
	l.warn(consulOnlyKey.at, path, "the key %s makes this a Consul service definition, so %w (%s): %s for peer's defaults, or set %s in each check",
		quote(consulOnlyKey.text), ErrConsulDefaults, strings.Join(differences, ", "), fix, strings.Join(unset, ", "))
}

// hasConsulKey reports whether n has key in any spelling that Consul accepts.
func hasConsulKey(n *node, key string) bool {
	return slices.ContainsFunc(n.keys, func(k *node) bool { return consul.NormalizeKey(k.text) == consul.NormalizeKey(key) })
}

// peerKeyFor returns peer's key for a key of a Consul service or check, or "" if there is none.
func peerKeyFor(consulKey string, serviceType reflect.Type) string {
	normalized := consul.NormalizeKey(consulKey)
	check, _ := serviceType.FieldByName("Check")
	for _, key := range slices.Concat(keysOf(serviceType), keysOf(check.Type)) {
		if consul.NormalizeKey(key) == normalized {
			return key
		}
	}
	return peerKeys[normalized]
}
