package redisadmin

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// checkVersion refuses a server that lacks the commands of Redis 6.2.
func (n node) checkVersion() error {
	version := n.info["redis_version"]
	major, _, _ := strings.Cut(version, ".")
	number, _ := strconv.Atoi(major)
	if number < 6 || strings.HasPrefix(version, "6.0.") {
		return refusef("%s has version %s: upgrade it to 6.2 or later", n.label, version)
	}
	return nil
}

// replicatesExpiryTimes reports whether n's replicas expire a key at the same time as n. Redis 6 sends them a
// duration instead.
func (n node) replicatesExpiryTimes() bool { return !n.isRedis6() }

// hidesFailedSaves reports whether n replies OK to a save that has failed, as the Sentinel of Redis 6 does.
func (n node) hidesFailedSaves() bool { return n.isSentinel && n.isRedis6() }

func (n node) isRedis6() bool { return strings.HasPrefix(n.info["redis_version"], "6.") }

// release returns the server's product and version, such as "Redis 7.0". The patch level does not affect
// the format of a sync. Valkey reports a fixed redis_version.
func (n node) release() string {
	product := "Redis"
	version := n.info["redis_version"]
	if valkey := n.info["valkey_version"]; valkey != "" {
		product = "Valkey"
		version = valkey
	}
	numbers := strings.Split(version, ".")
	return product + " " + strings.Join(numbers[:min(2, len(numbers))], ".")
}

// describeMixedVersions returns a warning if the servers that have responded differ in their versions, or "".
func (r report) describeMixedVersions() string {
	var servers []string
	releases := map[string]bool{}
	seen := map[string]bool{}
	for _, addr := range slices.Sorted(maps.Keys(r.servers)) {
		n := r.servers[addr]
		if n.info["redis_version"] == "" || addr == loopbackOf(addr) || seen[n.info["run_id"]] {
			continue
		}
		seen[n.info["run_id"]] = true
		releases[n.release()] = true
		servers = append(servers, n.release()+" on "+strings.TrimSuffix(addr, ":"+redisPort))
	}
	if len(releases) < 2 {
		return ""
	}
	return fmt.Sprintf("the servers' versions differ (%s), and an older server cannot sync from a newer primary: upgrade the older ones now",
		strings.Join(servers, ", "))
}
