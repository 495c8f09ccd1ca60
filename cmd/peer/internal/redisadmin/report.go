package redisadmin

import (
	"cmp"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/internal/base/sentinelview"
)

// redisPort is the port of the packaged Redis. The URL names only the Sentinels.
const redisPort = "6379"

// A report is what the servers and Sentinels have said in one survey.
type report struct {
	hosts   []host          // in the order of the URL
	servers map[string]node // the Redis servers, by the address at which they were asked
	ownIP   string          // at which the other hosts reach this one, if the URL lists it
	// hasOpenStray is true if the URL does not list this host, and it has a Sentinel without a password.
	hasOpenStray bool
}

// A host is an entry of the URL.
type host struct {
	name     string
	ips      []string // empty if the name does not resolve
	isLocal  bool
	sentinel node
}

func (h host) serverAddr() string { return net.JoinHostPort(h.name, redisPort) }

// An endpoint is a way to log in to a Redis server or a Sentinel.
type endpoint struct {
	addr       string
	isSentinel bool
	password   string
	db         int
	// viaLoopback reaches a server on this host that does not listen to the network yet.
	viaLoopback bool
}

// A node is what a Redis server or a Sentinel has said about itself.
type node struct {
	endpoint
	label   string
	isLocal bool
	err     error // it does not respond, or has refused a question
	denied  bool  // err is a wrong password or a missing permission

	view    sentinelview.View // of a Sentinel
	info    map[string]string // INFO
	config  map[string]string // CONFIG GET, or SENTINEL CONFIG GET
	users   []string          // ACL LIST
	id      string            // SENTINEL MYID
	clock   clockOffset       // TIME
	watched []string          // the names of all primaries that a Sentinel monitors

	hasExample bool // the Sentinel monitors the packages' example, which setup leaves out of view

	// Only known for this host.
	listens bool     // at report.ownIP
	clients int      // other than Sentinels and runs of this command
	lacks   []string // the commands of a switch that this user may not run
}

// defaultUser returns the ACL rules of the default user.
func (n node) defaultUser() []string {
	for _, user := range n.users {
		if rules, ok := strings.CutPrefix(user, "user default "); ok {
			return strings.Fields(rules)
		}
	}
	return nil
}

// isOpen reports whether n has no password. It then accepts any, so a login proves nothing.
func (n node) isOpen() bool { return slices.Contains(n.defaultUser(), "nopass") }

// number returns a numeric field of n's INFO, or 0.
func (n node) number(field string) int64 { return parseNumber(n.info[field]) }

func parseNumber(text string) int64 {
	number, _ := strconv.ParseInt(text, 10, 64)
	return number
}

func (n node) isPrimary() bool { return n.info["role"] == "master" }

func (n node) hasData() bool {
	for field, value := range n.info {
		if strings.HasPrefix(field, "db") && strings.HasPrefix(value, "keys=") {
			return true
		}
	}
	return false
}

// follows reports whether n is a replica of the server at addr, whether or not it is connected.
func (n node) follows(addr string) bool {
	return net.JoinHostPort(n.info["master_host"], n.info["master_port"]) == addr
}

// isCopyOf reports whether n is a replica whose data has come from primary, by whatever address.
func (n node) isCopyOf(primary node) bool {
	return n.info["role"] == "slave" && n.info["master_replid"] == primary.info["master_replid"]
}

func (n node) isConnected() bool { return n.info["master_link_status"] == "up" }

// replicas returns the replicas that are connected to n, with the fields ip, port, state, offset and lag.
func (n node) replicas() (replicas []sentinelview.Instance) {
	for i := 0; n.info["slave"+strconv.Itoa(i)] != ""; i++ {
		replica := sentinelview.Instance{}
		for field := range strings.SplitSeq(n.info["slave"+strconv.Itoa(i)], ",") {
			name, value, _ := strings.Cut(field, "=")
			replica[name] = value
		}
		if replica["port"] != "0" { // otherwise it is a backup
			replicas = append(replicas, replica)
		}
	}
	return replicas
}

// monitoring returns the Sentinels that monitor the primary.
func (r report) monitoring() (sentinels []node) {
	for _, h := range r.hosts {
		if h.sentinel.view.Master != nil {
			sentinels = append(sentinels, h.sentinel)
		}
	}
	return sentinels
}

// knownReplicas returns the replicas that the Sentinels know, once for each Sentinel.
func (r report) knownReplicas() (replicas []sentinelview.Instance) {
	for _, s := range r.monitoring() {
		replicas = append(replicas, s.view.Replicas...)
	}
	return replicas
}

const seeChangedAddress = `follow "Change a host's address" in ` + "`peer help redis`"

var errNoPrimary = errors.New("no Sentinel knows a primary")

// findPrimary returns the server that sentinels name. It compares run IDs, because an address may now
// belong to a new, empty server. The error is errNoPrimary or a waitError.
func (r report) findPrimary(name string, sentinels []node) (node, error) {
	if len(sentinels) == 0 {
		return node{}, errNoPrimary
	}
	for _, s := range sentinels {
		if s.view.Master.HasAnyFlag("failover_in_progress") {
			return node{}, waitf("%s is replacing the primary", s.label)
		}
	}
	var primary, confirmed node
	var obstacle error
	for _, s := range sentinels {
		server := r.servers[s.view.Primary]
		isNewest := s.view.Master.Number("config-epoch") == newestEpoch(sentinels)
		if err := checkNamedPrimary(s, server); err != nil {
			if isNewest {
				obstacle = cmp.Or(obstacle, err)
			}
			continue
		}
		if confirmed.addr != "" && confirmed.info["run_id"] != server.info["run_id"] {
			return node{}, waitf("the Sentinels name two primaries, %s and %s; if this lasts, run `SENTINEL REMOVE %s` on the Sentinels that are wrong, "+
				"and `peer redis setup` on their hosts", confirmed.addr, server.addr, name)
		}
		confirmed = server
		if isNewest {
			primary = server
		}
	}
	if primary.addr == "" {
		return node{}, obstacle
	}
	return primary, nil
}

// newestEpoch returns the number of the latest failover that sentinels know, or 0.
func newestEpoch(sentinels []node) (epoch int) {
	for _, s := range sentinels {
		epoch = max(epoch, s.view.Master.Number("config-epoch"))
	}
	return epoch
}

// checkNamedPrimary returns a waitError unless server is the working primary that sentinel describes.
func checkNamedPrimary(sentinel, server node) error {
	master := sentinel.view.Master
	switch {
	case master.HasAnyFlag("s_down", "o_down"):
		return waitf("%s cannot reach the primary at %s; if Sentinel does not replace it, start that server, or if its address has changed, %s",
			sentinel.label, server.addr, seeChangedAddress)
	case master["runid"] == "": // as after every failover
		return waitf("%s is connecting to the primary at %s", sentinel.label, server.addr)
	case server.denied: // the Sentinel's word must do
		return nil
	case server.err != nil:
		return waitf("the primary at %s does not respond (%v); if Sentinel does not replace it, check the firewall", server.addr, server.err)
	case server.info["run_id"] != master["runid"] || !server.isPrimary():
		return waitf("%s names the primary %s, but that address leads this host to another server; if this lasts, "+
			"run `SENTINEL REMOVE %s` on that Sentinel, and `peer redis setup` on its host", sentinel.label, server.addr, master["name"])
	}
	return nil
}

// explainSilence returns the error for a node that has not answered.
func explainSilence(n node) error {
	switch {
	case !n.denied:
		return waitf("%s does not respond (%v); start it, and check the firewall and its name", n.label, n.err)
	case n.isSentinel:
		return refusef("%s has refused this command (%v): point PEER_REDIS_SENTINEL_PASSWORD_FILE at a file with its administrator's password", n.label, n.err)
	}
	return refusef("%s has refused this command (%v): point PEER_REDIS_PASSWORD_FILE at a file with its administrator's password", n.label, n.err)
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

// loopbackOf returns the port of addr on this host's loopback interface.
func loopbackOf(addr string) string { return net.JoinHostPort("127.0.0.1", portOf(addr)) }

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}
