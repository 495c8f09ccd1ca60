package repo_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// jobPeriod is how often the hosts start their job, in seconds.
const jobPeriod = 10

// workload starts a candidate for a leader and for two shards, a Python holder and a scheduled job.
// The hosts share the parent directory. Each worker takes a file lock there, to detect an overlap,
// and keeps touching a file while it runs.
var workload = fmt.Sprintf(`
	cat >worker <<-'END'
		name=$1$PEER_SHARD
		exec 9>../$name.lock
		flock -n 9 || echo "$name on $HOST" >>../overlaps
		echo $PEER_LOCK_FENCE >>../$name.tokens
		while touch ../$name.alive; do sleep 0.2; done
	END
	cat >holder.py <<-'END'
		import fcntl, pathlib, peerhq
		def work(lock):
		    with open("../python.lock", "w") as file:
		        try:
		            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
		        except BlockingIOError:
		            print("python", file=open("../overlaps", "a"))
		        print(lock.fence, file=open("../python.tokens", "a"))
		        while not lock.lost.wait(0.2):
		            pathlib.Path("../python.alive").touch()
		peerhq.Agent().lead("python", work)
	END
	peer elect --restart leader -- sh worker leader 2>>work.log &
	peer elect --shards 2 mail -- sh worker shard 2>>work.log &
	PYTHONPATH=../workstation/agent/api/python /usr/bin/python3 holder.py 2>>work.log &
	while sleep $((%[1]d - $(date +%%s) %% %[1]d)); do
		peer job --at-least %[2]ds --ttl 15s orders -- sh -c "echo $(($(date +%%s) / %[1]d)) >>../job.runs; touch ../job.alive" 2>>work.log &
	done &`, jobPeriod, jobPeriod/2)

var workers = []string{"leader", "shard0", "shard1", "python"}

// Three hosts run with the settings of start.md. All work must resume after each fault, and none may
// run twice.
func TestSentinelRecipeKeepsLocksExclusive(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	inNamespaces(t, func(lan *lan) {
		startWithSentinel(t, lan)
		outside := lan.machines[workstation]
		lan.machines["host-a"].run(t, workload) // first, so that it has the work when its cable is cut
		awaitWork(t, lan, "the start")
		lan.machines["host-b"].run(t, workload)
		lan.machines["host-c"].run(t, workload)

		outside.run(t, "ip link set host-a down")
		second := awaitPrimary(t, lan, "host-b", "host-a")
		lan.machines["host-a"].await(t, "grep -q 'COMMAND was stopped' work.log")
		awaitWork(t, lan, "a cut cable")
		outside.run(t, "ip link set host-a up")
		awaitReplicas(t, lan.machines[second])

		leaders := readText(t, filepath.Join(lan.dir, "leader.tokens"))
		lan.machines[second].await(t, "peer redis switch")
		third := awaitPrimary(t, lan, second, second)
		awaitReplicas(t, lan.machines[third])
		awaitWork(t, lan, "a planned failover")
		if got := readText(t, filepath.Join(lan.dir, "leader.tokens")); got != leaders {
			t.Errorf("the leader's tokens after a planned failover are %q, want %q as before", got, leaders)
		}

		outside.run(t, fmt.Sprintf("ip link set %[1]s down; kill -9 $(ip netns pids %[1]s)", third))
		awaitPrimary(t, lan, second, third)
		awaitWork(t, lan, "a power loss")
		checkExclusive(t, lan)
	})
}

// settingsFile matches a here-document of start.md, and the file in /etc to which it goes.
var settingsFile = regexp.MustCompile(`(?ms)(/etc/\S+) <<END\n.*?^END$`)

// startWithSentinel writes the settings files of start.md, and starts the servers and the agents.
// These hosts have neither apt nor systemd; .ci/scenario-hosts runs the page's commands.
func startWithSentinel(t *testing.T, lan *lan) {
	files := settingsFile.FindAllString(readText(t, "cmd/peer/manual/start.md"), -1)
	if len(files) != 3 {
		t.Fatalf("start.md writes %d settings files, want two for peer and one for Sentinel", len(files))
	}
	lan.machines[workstation].run(t, "go build -o peer ./cmd/peer; ./peer keygen -o gossip.key")
	for _, name := range hostNames {
		host := lan.machines[name]
		host.run(t, `mount -t tmpfs none /var/log
			mkdir -p /etc/peer/conf.d /etc/redis /var/lib/peer /var/log/redis
			cp ../workstation/peer /usr/local/bin/
			cp -p ../workstation/gossip.key /var/lib/peer/
			password=secret
			export REDISCLI_AUTH=$password
			(umask 077; echo $password >/var/lib/peer/redis.key)
			echo 'bind 127.0.0.1' >/etc/redis/redis.conf
			echo 'data_dir: /var/lib/peer' >/etc/peer/peer.yaml`)
		for _, file := range files {
			host.run(t, "cat >"+file)
		}
		host.run(t, `redis-server /etc/redis/redis.conf --daemonize yes
			redis-server /etc/redis/sentinel.conf --sentinel --daemonize yes`)
	}
	for _, name := range hostNames {
		lan.machines[name].await(t, "peer redis setup --wait 1s")
		lan.machines[name].run(t, "peer agent >peer.log 2>&1 &")
	}
	for _, name := range hostNames {
		lan.machines[name].await(t, "peer health --ready")
	}
	awaitReplicas(t, lan.machines["host-a"])
	lan.machines["host-b"].await(t, "peer status && peer doctor")
}

// awaitReplicas waits until the primary on host has two replicas, which all Sentinels know.
func awaitReplicas(t *testing.T, host *machine) {
	t.Helper()
	host.await(t, `[ "$(redis-cli INFO replication | grep -c state=online)" = 2 ]`)
	for _, name := range hostNames {
		host.await(t, "redis-cli -h "+name+" -p 26379 INFO sentinel | grep -q 'status=ok.*slaves=2,sentinels=3'")
	}
}

// awaitPrimary waits until the Sentinel on asked names a primary other than old, and returns its host.
func awaitPrimary(t *testing.T, lan *lan, asked, old string) string {
	t.Helper()
	const hostNumber = "$(redis-cli -p 26379 SENTINEL GET-MASTER-ADDR-BY-NAME mymaster | sed -n 's/^10.0.0.//p')"
	host := lan.machines[asked]
	host.await(t, fmt.Sprintf("[ %s != %d ]", hostNumber, slices.Index(hostNames, old)+1))
	return hostNames[host.run(t, "echo "+hostNumber)[0]-'1']
}

// awaitWork waits until a new lock has been granted, and all workers and the job have run since.
func awaitWork(t *testing.T, lan *lan, after string) {
	t.Helper()
	outside := lan.machines[workstation]
	began := time.Now()
	outside.run(t, "rm -f ../job.alive")
	outside.awaitFor(t, time.Minute+jobPeriod*time.Second, "test -e ../job.alive")
	outside.run(t, "rm -f ../*.alive")
	for _, name := range workers {
		outside.await(t, "test -e ../"+name+".alive")
	}
	fmt.Printf("all work runs %v after %s\n", time.Since(began).Round(time.Second), after)
}

// checkExclusive asserts that no workers have overlapped, that tokens rose, and that no job ran twice.
func checkExclusive(t *testing.T, lan *lan) {
	if overlaps, err := os.ReadFile(filepath.Join(lan.dir, "overlaps")); err == nil {
		t.Errorf("these workers started beside their predecessors:\n%s", overlaps)
	}
	for _, name := range workers {
		tokens := strings.Fields(readText(t, filepath.Join(lan.dir, name+".tokens")))
		fmt.Printf("%s had %d holders\n", name, len(tokens))
		if !slices.IsSorted(tokens) {
			t.Errorf("the tokens of %s are %v, want them to rise", name, tokens)
		}
	}
	periods := strings.Fields(readText(t, filepath.Join(lan.dir, "job.runs")))
	fmt.Printf("the job ran in the periods %v\n", periods)
	if distinct := slices.Compact(slices.Sorted(slices.Values(periods))); len(distinct) != len(periods) {
		t.Errorf("the job ran in the periods %v, want each at most once", periods)
	}
}
