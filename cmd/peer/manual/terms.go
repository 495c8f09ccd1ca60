package manual

import (
	"slices"
	"strings"
)

// terms has the names under which other tools and tutorials teach a topic. They have no spaces or hyphens.
var terms = map[string][]string{
	"membership": {"liveness", "heartbeat", "gossip", "swim", "failuredetection", "failuredetector"},
	"balancing":  {"hashing", "consistenthashing", "hashring", "sticky", "stickysession", "affinity", "roundrobin", "loadbalancer", "loadbalancing"},
	"discovery":  {"servicediscovery", "registry"},
	"leaders":    {"sharding", "partitioning", "singleton", "leaderelection"},
	"locking":    {"setnx", "mutex", "distributedlock", "redislock", "criticalsection", "semaphore", "fencing", "fencingtoken"},
}

// TopicFor returns the topic that covers phrase, if that is the usual name of a technique, or else "".
func TopicFor(phrase string) string {
	term := strings.TrimSuffix(strings.NewReplacer(" ", "", "-", "").Replace(normalize(phrase)), "s")
	for topic, names := range terms {
		if slices.Contains(names, term) || slices.Contains(names, term+"s") {
			return topic
		}
	}
	return ""
}
