package consul

import (
	"errors"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/registry"
)

// normalizeKey returns key without what Consul disregards in it: case and underscores.
func normalizeKey(key string) string { return strings.ToLower(strings.ReplaceAll(key, "_", "")) }

// IsServiceKey reports whether a service in Consul's files can have key, even if peer declines it.
func IsServiceKey(key string) bool {
	return isCommonKey(key) || slices.Contains([]string{"address", "port", "tags", "meta", "weights", "taggedaddresses", "check", "checks"}, normalizeKey(key))
}

// IsCheckKey reports whether a check in Consul's files can have key, even if peer declines it.
func IsCheckKey(key string) bool {
	_, found := reflect.TypeFor[checkDefinition]().FieldByNameFunc(func(name string) bool { return normalizeKey(name) == normalizeKey(key) })
	return found || isCommonKey(key) || normalizeKey(key) == "serviceid"
}

// HoldsChecks reports whether the value of a service's key is a check or a list of checks.
func HoldsChecks(key string) bool {
	return normalizeKey(key) == "check" || normalizeKey(key) == "checks"
}

func isCommonKey(key string) bool {
	key = normalizeKey(key)
	return unsupportedKeys[key] != "" || slices.Contains(ignoredKeys, key) || slices.Contains([]string{"id", "name", "namespace", "partition"}, key)
}

// FromFile translates a service of Consul's files as the API translates a registration. The
// values in definition are maps, slices, strings and nil. ignored has the keys without effect.
func FromFile(definition map[string]any) (s registry.Service, ignored []string, err error) {
	var d decoder
	definition = maps.Clone(definition)
	for _, key := range slices.Sorted(maps.Keys(definition)) {
		if normalizeKey(key) == "taggedaddresses" { // peer.yaml has no place for them
			d.ignored = append(d.ignored, key)
			delete(definition, key)
		}
	}
	s, err = d.decodeService(encodeJSON(toRequestJSON("", definition)))
	if p, ok := errors.AsType[*api.Problem](err); ok {
		err = errors.New(strings.TrimPrefix(p.Detail, "Request decode failed: "))
	}
	return s, d.ignored, err
}

// toRequestJSON returns the value of key in a file as a request has it: with numbers and booleans, and
// with CheckID for the id of a check.
func toRequestJSON(key string, value any) any {
	if slices.Contains([]string{"id", "checkid", "name", "notes", "tags", "meta", "header"}, normalizeKey(key)) {
		return value // text, even if it looks like something else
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
			case HoldsChecks(key) && normalizeKey(inner) == "id":
				object["CheckID"] = v
			case normalizeKey(inner) != "serviceid": // a check belongs to the service that it is in
				object[inner] = toRequestJSON(inner, v)
			}
		}
		return object
	case string:
		numericKey := slices.Contains([]string{"port", "passing", "warning", "successbeforepassing", "failuresbeforecritical"}, normalizeKey(key))
		if number, err := strconv.Atoi(value); err == nil && numericKey {
			return number
		}
		if value == "true" || value == "false" {
			return value == "true"
		}
	}
	return value
}
