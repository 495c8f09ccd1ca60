package consul

import (
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/registry"
)

// NormalizeKey returns key in lower case and without underscores, as Consul compares keys.
func NormalizeKey(key string) string { return strings.ToLower(strings.ReplaceAll(key, "_", "")) }

// IsServiceKey reports whether key is valid in a service definition of a Consul configuration
// file, even if peer does not support it.
func IsServiceKey(key string) bool {
	return isCommonKey(key) || slices.Contains([]string{"address", "port", "tags", "meta", "weights", "taggedaddresses", "check", "checks"}, NormalizeKey(key))
}

// IsCheckKey reports whether key is valid in a check definition of a Consul configuration file,
// even if peer does not support it.
func IsCheckKey(key string) bool {
	_, found := reflect.TypeFor[checkDefinition]().FieldByNameFunc(func(name string) bool { return NormalizeKey(name) == NormalizeKey(key) })
	return found || isCommonKey(key) || NormalizeKey(key) == "serviceid"
}

// IsCheckListKey reports whether key is "check" or "checks", the keys of a service definition that
// contain check definitions.
func IsCheckListKey(key string) bool {
	return NormalizeKey(key) == "check" || NormalizeKey(key) == "checks"
}

// IsBlockKey reports whether the value of key is an object that HCL can write as a block. Converters such
// as hcl2json turn each block into a list of objects.
func IsBlockKey(key string) bool {
	return slices.Contains([]string{"check", "meta", "weights", "header", "connect", "proxy", "locality"}, NormalizeKey(key))
}

// unwrapBlocks returns a copy of a service or check definition in which each list of blocks is one object.
// Repeated blocks are merged, except that each check block is a check of its own.
func unwrapBlocks(definition map[string]any) map[string]any {
	out := map[string]any{}
	var checks []any
	for _, key := range slices.Sorted(maps.Keys(definition)) {
		blocks, isBlockList := asBlockList(definition[key])
		switch {
		case isBlockList && IsCheckListKey(key):
			for _, block := range blocks {
				checks = append(checks, unwrapBlocks(block))
			}
		case isBlockList && IsBlockKey(key):
			merged := map[string]any{}
			for _, block := range blocks {
				maps.Copy(merged, block)
			}
			out[key] = merged
		default:
			out[key] = definition[key]
		}
	}
	if len(checks) > 0 {
		out["checks"] = checks
	}
	return out
}

func asBlockList(value any) (blocks []map[string]any, ok bool) {
	items, _ := value.([]any)
	for _, item := range items {
		if block, isObject := item.(map[string]any); isObject {
			blocks = append(blocks, block)
		}
	}
	return blocks, len(blocks) > 0 && len(blocks) == len(items)
}

// isCommonKey reports whether key is recognized in both service and check definitions.
func isCommonKey(key string) bool {
	key = NormalizeKey(key)
	return unsupportedKeys[key] != "" || slices.Contains(ignoredKeys, key) || slices.Contains([]string{"id", "name", "namespace", "partition"}, key)
}

// ServiceFromFile converts a service definition from a Consul configuration file, by the same rules as
// a registration through the API. The values in definition are maps, slices, strings and nil.
// ignored lists the keys that have no effect.
func ServiceFromFile(definition map[string]any) (s registry.Service, ignored []string, err error) {
	d := decoder{fromFile: true}
	definition = unwrapBlocks(definition)
	for _, key := range slices.Sorted(maps.Keys(definition)) {
		if NormalizeKey(key) == "taggedaddresses" { // peer.yaml has no such setting
			d.ignored = append(d.ignored, key)
			delete(definition, key)
		}
	}
	s, err = d.decodeService(encodeJSON(toRequestJSON("", definition)))
	if p, ok := errors.AsType[*api.Problem](err); ok {
		err = errors.New(p.Detail)
	}
	return s, d.ignored, err
}

// toRequestJSON converts the value of key in a configuration file to its form in an API request:
// strings become numbers or booleans where needed, and a check's id becomes CheckID.
func toRequestJSON(key string, value any) any {
	if slices.Contains([]string{"id", "checkid", "name", "notes", "tags", "meta", "header"}, NormalizeKey(key)) {
		return value // always text, even if it looks like a number or boolean
	}
	switch value := value.(type) {
	case []any:
		var items []any
		for _, item := range value {
			items = append(items, toRequestJSON(key, item))
		}
		return items
	case map[string]any:
		object := map[string]any{}
		for inner, v := range value {
			switch {
			case IsCheckListKey(key) && NormalizeKey(inner) == "id":
				object["CheckID"] = v
			case NormalizeKey(inner) != "serviceid": // dropped: a check belongs to the enclosing service
				object[inner] = toRequestJSON(inner, v)
			}
		}
		return object
	case string:
		numericKey := slices.Contains([]string{"port", "passing", "warning", "successbeforepassing", "failuresbeforecritical"}, NormalizeKey(key))
		if number, err := strconv.Atoi(value); err == nil && numericKey {
			return number
		}
		if _, err := strconv.ParseFloat(value, 64); err == nil && numericKey && json.Valid([]byte(value)) {
			return json.Number(value) // such as 8080.0, which the decoder's error then shows
		}
		if value == "true" || value == "false" {
			return value == "true"
		}
	}
	return value
}
