package config

import (
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/internal/consul"
	"github.com/peerhq/peer/internal/app/checks"
)

// These are the texts of errors about Consul files that peer cannot use.
const (
	msgNoHCL        = "peer does not read HCL: write the service in YAML or JSON, in a file whose name ends in .yaml (`peer help moving` lists the keys)"
	msgNoHostChecks = "peer checks services, not hosts: move the check into the definition of its service, or remove it"
)

// looksLikeHCL reports whether data has a line that begins a block or a list of Consul's HCL.
func looksLikeHCL(data []byte) bool {
	return regexp.MustCompile(`(?m)^(service|check)s?[ \t]*=?[ \t]*[{\[]`).Match(data)
}

// decodeConsulKey decodes a top-level key of Consul's service definition files, and reports
// whether key is such a key. A node is a parsed YAML value. root is the struct of all settings.
func (l *loader) decodeConsulKey(key, value *node, root reflect.Value) bool {
	switch {
	case key.text == "service" && value.kind == mapping:
		entry := *value
		entry.consulKey = key.text
		l.decode(&node{kind: list, at: value.at, values: []*node{&entry}}, "services", valueOf(root, "services"))
	case key.text == "service" && value.isBlockList():
		for _, block := range value.values {
			l.decodeConsulKey(key, block, root)
		}
	case consul.IsCheckListKey(key.text):
		l.fail(key, key.text, msgNoHostChecks)
	default:
		return false
	}
	return true
}

// isBlockList reports whether n is a list of objects, which is how converters write the blocks of HCL.
func (n *node) isBlockList() bool {
	return n.kind == list && len(n.values) > 0 && !slices.ContainsFunc(n.values, func(item *node) bool { return item.kind != mapping })
}

// hasConvertedBlock reports whether a service or one of its checks has a list where peer expects an object.
func hasConvertedBlock(service *node) bool {
	for _, entry := range append(checksOf(service), service) {
		for i, key := range entry.keys {
			if consul.IsBlockKey(key.text) && entry.values[i].isBlockList() {
				return true
			}
		}
	}
	return false
}

// decodeService decodes an entry of services. If the entry has any key that only Consul knows,
// all of it is read as a Consul definition, with the same meaning as in Consul's API.
func (l *loader) decodeService(n *node, path string, v reflect.Value) {
	consulOnlyKey := n.consulKey
	var ambiguousKey *node // the key in the entry itself that makes it a Consul definition
	var nonConsulKeys []*node
	classifyKeys := func(entry *node, peerType reflect.Type, isConsulKey func(string) bool) {
		for _, key := range entry.keys {
			if consulOnlyKey == "" && isConsulKey(key.text) && !slices.Contains(keysOf(peerType), key.text) {
				consulOnlyKey = key.text
				ambiguousKey = key
			}
			if !isConsulKey(key.text) {
				nonConsulKeys = append(nonConsulKeys, key)
			}
		}
	}
	classifyKeys(n, v.Type(), func(key string) bool { return consul.IsServiceKey(key) || key == "local" })
	for _, check := range checksOf(n) {
		classifyKeys(check, v.FieldByName("Check").Type(), consul.IsCheckKey)
	}
	switch {
	case len(nonConsulKeys) == 0 && l.inJSONFile && hasConvertedBlock(n):
		l.decodeConsulService(n, path, v)
	case consulOnlyKey == "":
		l.decodeStruct(n, path, v)
	case len(nonConsulKeys) > 0:
		// The entry is not decoded, so validation will later complain about its missing fields
		// too. Record the position of the first bad key as the entry's origin. The later errors
		// then have the same position as the error below, and Origins.Locate drops them as
		// duplicates.
		l.origins[path] = nonConsulKeys[0].at
		for _, key := range nonConsulKeys {
			l.fail(key, path,
				"the key %s makes this a Consul service definition, which has no key %s here: use either Consul's keys or peer's (see `peer help moving`)",
				quote(consulOnlyKey), quote(key.text))
		}
	default:
		l.decodeConsulService(n, path, v)
		// A file in JSON was copied from Consul, so Consul's defaults are meant.
		if ambiguousKey != nil && !l.inJSONFile {
			l.warnConsulDefaults(n, ambiguousKey, path, v.Type())
		}
	}
}

// checksOf returns the checks of a service.
func checksOf(service *node) (out []*node) {
	for i, key := range service.keys {
		switch value := service.values[i]; {
		case !consul.IsCheckListKey(key.text):
		case value.kind == list:
			out = append(out, value.values...)
		default:
			out = append(out, value)
		}
	}
	return out
}

// decodeConsulService translates a Consul service definition to peer's keys and decodes those,
// so that it gets the same warnings as any other service. Besides Consul's keys, the definition
// may have peer's key "local", which limits the service to this host.
func (l *loader) decodeConsulService(n *node, path string, v reflect.Value) {
	definition := n.toGoValue().(map[string]any)
	local := definition["local"]
	delete(definition, "local")
	s, ignored, err := consul.ServiceFromFile(definition)
	if err != nil {
		l.fail(n, path, "%w", err)
		return
	}
	if len(ignored) > 0 {
		l.warn(n.at, path, "peer ignores %s here: remove it", strings.Join(ignored, ", "))
	}
	if change := consul.LowerWeight(&s); change != "" {
		l.warn(n.at, path, "peer lowers the %s: scale down the weights of all instances", change)
	}
	ip, _ := netip.ParseAddr(s.Addr)
	loopback := ip.Unmap().IsLoopback() || strings.EqualFold(strings.TrimSuffix(s.Addr, "."), "localhost")
	if local == nil && loopback {
		local = true
		l.warn(n.at, path, `the address %s is announced on this host only: leave it out to use this host's own address, or add "local": true`, s.Addr)
	}
	var checkEntries []any
	for _, spec := range s.Checks {
		checkEntries = append(checkEntries, checkSpecToMap(spec))
	}
	service := nodeOf(n.at, map[string]any{
		"id": s.ID, "name": s.Name, "port": s.Port, "addr": s.Addr, "tags": s.Tags, "meta": s.Meta, "local": local, "checks": checkEntries,
		"weight": fmt.Sprint(s.Weight), // as text, so that 0 is not taken for the default
	})
	l.decodeStruct(service, path, v)
}

// checkSpecToMap returns the fields of spec under their keys in peer.yaml.
func checkSpecToMap(spec checks.Spec) map[string]any {
	return map[string]any{
		"http": spec.HTTP, "tcp": spec.TCP, "grpc": spec.GRPC, "ttl": spec.TTL,
		"interval": spec.Interval, "timeout": spec.Timeout, "rise": spec.Rise, "fall": spec.Fall,
		"header": spec.Header, "method": spec.Method, "disable_redirects": spec.DisableRedirects,
		"grpc_use_tls": spec.GRPCUseTLS, "tls_skip_verify": spec.TLSSkipVerify, "tls_server_name": spec.TLSServerName,
		"id": spec.ID, "name": spec.Name, "notes": spec.Notes, "status": spec.Initial, "expire_after": spec.ExpireAfter,
	}
}

// toGoValue returns n as maps, slices, strings and nil.
func (n *node) toGoValue() any {
	switch n.kind {
	case scalar:
		return n.text
	case list:
		var items []any
		for _, item := range n.values {
			items = append(items, item.toGoValue())
		}
		return items
	case mapping:
		entries := map[string]any{}
		for i, key := range n.keys {
			entries[key.text] = n.values[i].toGoValue()
		}
		return entries
	}
	return nil
}

// nodeOf converts a Go value to a tree of nodes that all have the file position at. A
// map[string]any stands for a struct, and its zero values are left out.
func nodeOf(at Origin, value any) *node {
	n := &node{at: at}
	switch v := reflect.ValueOf(value); v.Kind() {
	case reflect.Map:
		n.kind = mapping
		_, isStruct := value.(map[string]any)
		entries := map[string]any{}
		for key, entry := range v.Seq2() {
			entries[key.String()] = entry.Interface()
		}
		for _, key := range slices.Sorted(maps.Keys(entries)) {
			entry := entries[key]
			isZero := entry == nil || reflect.ValueOf(entry).IsZero()
			if !isStruct || !isZero {
				n.keys = append(n.keys, nodeOf(at, key))
				n.values = append(n.values, nodeOf(at, entry))
			}
		}
	case reflect.Slice:
		n.kind = list
		for _, item := range v.Seq2() {
			n.values = append(n.values, nodeOf(at, item.Interface()))
		}
	default:
		n.kind = scalar
		n.text = fmt.Sprint(value)
	}
	return n
}
