package robustness

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A Kind is a kind of fault.
type Kind string

// The kinds of fault. The comments say what Fault.What means, if anything.
const (
	Power    Kind = "power"    // the host is off
	Kill     Kind = "kill"     // SIGKILL for a unit, such as redis, sentinel or agent
	Stop     Kind = "stop"     // SIGTERM for a unit
	Freeze   Kind = "freeze"   // SIGSTOP for a unit, and later SIGCONT
	Wipe     Kind = "wipe"     // Redis dies and loses its disk
	Overlap  Kind = "overlap"  // a second Redis starts from the snapshot, and takes over the address when the fault ends
	Stuck    Kind = "stuck"    // Redis restarts, and can never finish a sync
	Flush    Kind = "flush"    // FLUSHALL
	Evict    Kind = "evict"    // Redis evicts all keys that this maxmemory-policy allows
	Failover Kind = "failover" // SENTINEL FAILOVER
	Switch   Kind = "switch"   // peer redis switch; with "KILL" or "INT", it gets that signal when the fault ends
	Backup   Kind = "backup"   // "bgsave", or "rdb" for redis-cli --rdb
	Cut      Kind = "cut"      // no packets of a port, or of "all", pass to or from the host
	Deaf     Kind = "deaf"     // as Cut, but only packets to the host
	Mute     Kind = "mute"     // as Cut, but only packets from the host
	Bridge   Kind = "bridge"   // as Cut, but only between the host and the next one
	Lossy    Kind = "lossy"    // this percentage of the host's packets is lost
	MTU      Kind = "mtu"      // the host's packets to Redis are lost if they have more bytes than this
)

// choices lists the values of Fault.What from which a seed draws. Common ones are repeated.
var choices = func() map[Kind][]string {
	none := []string{"-"}
	units := []string{"redis", "redis", "sentinel", "agent"}
	ports := []string{"all", "all", "all", "6379", "6379", "26379", "7946"}
	return map[Kind][]string{
		Power: none, Kill: units, Stop: units, Freeze: units, Wipe: none, Overlap: none, Stuck: none, Failover: none,
		Switch: {"-", "-", "KILL", "INT"}, Flush: none, Evict: {"volatile-lru", "allkeys-lru"},
		Backup: {"bgsave", "rdb"}, Cut: ports, Deaf: ports, Mute: ports, Bridge: ports, Lossy: {"10", "30", "60"}, MTU: {"350"},
	}
}()

// The roles that can stand for a host in a Fault. They are resolved when the fault begins.
const (
	OnPrimary = "primary"
	OnReplica = "replica"
	OnLeader  = "leader"
)

// A Fault is one thing that goes wrong. Its text is AT,SECONDS,KIND,HOST,WHAT.
type Fault struct {
	At, Lasts  time.Duration
	Kind       Kind
	Host, What string
}

func (f Fault) String() string {
	return fmt.Sprintf("%.1f,%.1f,%s,%s,%s", f.At.Seconds(), f.Lasts.Seconds(), f.Kind, f.Host, f.What)
}

func (f Fault) end() time.Duration { return f.At + f.Lasts }

// A Plan is a set-up and its faults. Its text is a list of words: the options and the faults.
type Plan struct {
	DiskSync   bool // "disk-sync": Redis syncs through a file, as Redis 6 does by default
	Lone       bool // "lone": only the first host runs Redis, which saves a snapshot every five seconds
	TwoHolders bool // "two-holders": redis.allow_two_holders is set
	AgentOnly  bool // "agent-only": all work goes through the agents; otherwise the seed decides
	Obedient   bool // "obedient": all witnesses obey SIGTERM; otherwise half of them ignore it
	Faults     []Fault
}

type option struct {
	word  string
	value *bool
}

func (p *Plan) options() []option {
	return []option{
		{"disk-sync", &p.DiskSync}, {"lone", &p.Lone}, {"two-holders", &p.TwoHolders}, {"agent-only", &p.AgentOnly}, {"obedient", &p.Obedient},
	}
}

func (p Plan) String() string {
	var words []string
	for _, o := range p.options() {
		if *o.value {
			words = append(words, o.word)
		}
	}
	for _, f := range p.Faults {
		words = append(words, f.String())
	}
	return strings.Join(words, " ")
}

// ParsePlan is the inverse of Plan.String.
func ParsePlan(text string) (Plan, error) {
	var p Plan
	options := p.options()
	for word := range strings.FieldsSeq(text) {
		if i := slices.IndexFunc(options, func(o option) bool { return o.word == word }); i >= 0 {
			*options[i].value = true
			continue
		}
		f, ok := parseFault(word)
		if !ok {
			return p, fmt.Errorf("%q is neither an option nor a fault such as 5,20,cut,primary,all: see go doc ./testcluster/robustness Plan", word)
		}
		p.Faults = append(p.Faults, f)
	}
	return p, nil
}

func parseFault(word string) (f Fault, ok bool) {
	fields := strings.Split(word, ",")
	if len(fields) != 5 {
		return f, false
	}
	at, atErr := time.ParseDuration(fields[0] + "s")
	lasts, lastsErr := time.ParseDuration(fields[1] + "s")
	f = Fault{At: at, Lasts: lasts, Kind: Kind(fields[2]), Host: fields[3], What: fields[4]}
	isHost := slices.Contains(Hosts, f.Host) || slices.Contains([]string{OnPrimary, OnReplica, OnLeader}, f.Host)
	return f, atErr == nil && lastsErr == nil && isHost && choices[f.Kind] != nil
}

// RandomPlan starts a fault every 2 to 10 seconds for this long, with up to three at once. Each plan
// draws from only a few kinds, so that rare pairs meet more often.
func RandomPlan(r *rand.Rand, lasts time.Duration) Plan {
	kinds := []Kind{Power, Power, Kill, Stop, Freeze, Wipe, Stuck, Failover, Switch, Switch, Backup, Cut, Deaf, Mute, Bridge, Lossy, MTU}
	r.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	kinds = kinds[:3+r.IntN(6)]
	atOnce := pick(r, 2, 2, 3)
	return Plan{DiskSync: pick(r, true, false), Faults: randomFaults(r, lasts, kinds, atOnce)}
}

// RandomLonePlan is like RandomPlan for one Redis. Most of its faults make that server lose locks.
func RandomLonePlan(r *rand.Rand, lasts time.Duration) Plan {
	kinds := []Kind{Power, Kill, Kill, Stop, Wipe, Overlap, Flush, Evict, pick(r, Freeze, Backup), pick(r, Cut, Deaf, Mute, Lossy)}
	faults := randomFaults(r, lasts, kinds, 2)
	for i, f := range faults {
		isOfRedis := f.What == "redis" || f.What == "sentinel" || slices.Contains([]Kind{Wipe, Flush, Evict, Backup}, f.Kind)
		if isOfRedis {
			faults[i].Host = OnPrimary
			faults[i].What = strings.Replace(f.What, "sentinel", "redis", 1)
			faults[i].Lasts = min(f.Lasts, TTL/3) // so that leases outlast it
		}
	}
	return Plan{Lone: true, Faults: faults}
}

func randomFaults(r *rand.Rand, lasts time.Duration, kinds []Kind, atOnce int) (faults []Fault) {
	for at := between(r, 2, 10); at < lasts; at += between(r, 2, 10) {
		f := randomFault(r, pick(r, kinds...))
		f.At = at
		f.Lasts = min(f.Lasts, lasts-at)
		if len(activeDuring(faults, at, at)) < atOnce {
			faults = append(faults, f)
		}
	}
	return faults
}

func randomFault(r *rand.Rand, kind Kind) Fault {
	f := Fault{Kind: kind, What: pick(r, choices[kind]...)}
	f.Host = pick(r, append([]string{OnPrimary, OnPrimary, OnLeader}, Hosts...)...)
	f.Lasts = pick(r, between(r, 1, 6), between(r, 4, 15), between(r, 8, 25), between(r, 8, 50))
	switch kind {
	case Failover, Backup, Flush, Evict:
		f.Lasts = 0
	case Switch: // elsewhere it changes nothing, and it pauses the writes for about a second
		f.Host = OnPrimary
		f.Lasts = between(r, 0, 2)
	case Kill, Stop, Wipe:
		f.Lasts = pick(r, 0, f.Lasts)
	case Overlap: // the new server must be older than a time to live
		f.Host = OnPrimary
		f.Lasts = TTL + between(r, 2, 4)
	case Stuck: // it does harm only by lasting
		f.Host = OnReplica
		f.Lasts = between(r, 20, 70)
	}
	return f
}

func pick[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// between returns a time within these numbers of seconds, in steps of a tenth.
func between(r *rand.Rand, from, to int) time.Duration {
	return time.Duration(10*from+r.IntN(10*(to-from))) * 100 * time.Millisecond
}

// activeDuring returns the faults that are active at some time in an interval.
func activeDuring(faults []Fault, from, to time.Duration) []Fault {
	return slices.DeleteFunc(slices.Clone(faults), func(f Fault) bool { return f.At > to || f.end() < from })
}

// NextHost returns the host at the other end of a Bridge fault on host.
func NextHost(host string) string { return Hosts[(slices.Index(Hosts, host)+1)%len(Hosts)] }

// ShardLocks returns the names of the shards' locks. There are as many as hosts.
func ShardLocks() (names []string) {
	for i := range Hosts {
		names = append(names, Shards+"/"+strconv.Itoa(i))
	}
	return names
}
