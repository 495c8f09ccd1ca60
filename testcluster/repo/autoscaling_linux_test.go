package repo_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// TestAutoscalingPageKeepsCallsAndOwners follows autoscaling.md while every host calls a service.
// No call may fail, and neither the leadership nor a shard may have two owners. With -v it prints
// each change of a host's status.
func TestAutoscalingPageKeepsCallsAndOwners(t *testing.T) {
	slow.Full(t)
	inNamespaces(t, func(lan *lan) {
		g := newGroup(t, lan)
		defer g.checkLogs()

		g.note("start 3 hosts while the secret store fails once")
		g.cloud.run(t, "touch outage")
		g.grow(3)
		seeds := slices.Clone(g.hosts)

		g.note("start and stop a preview environment")
		host := g.hosts[0]
		host.run(t, "peer elect --restart preview-42 -- sleep infinity & preview=$!")
		host.await(t, "peer history preview-42 | grep running")
		if _, ok := host.try(t, g.forgetScript); ok {
			t.Error("forgetting a running election succeeded, want a refusal")
		}
		host.run(t, "kill $preview; wait $preview || true")

		g.note("grow to 12 hosts")
		g.grow(9)

		g.note("cut the power of the leader's host")
		leader := strings.TrimSpace(g.cloud.run(t, "cat owners/leader"))
		g.cutPower(g.hosts[slices.IndexFunc(g.hosts, func(m *machine) bool { return hostName(m) == leader })])
		g.awaitHealthy()

		g.note("shrink to 3 hosts, oldest first")
		g.shrink(4)
		g.shrink(4)
		if slices.Contains(seeds, g.hosts[0]) {
			t.Fatalf("%s still runs, want all of the first seeds replaced", hostName(g.hosts[0]))
		}

		g.note("replace all 3 hosts")
		g.grow(3)
		g.shrink(3)

		g.note("forget the preview environment")
		const problems = `curl -fs http://127.0.0.1:7980/metrics | jq -Rse 'test("peer_run_problem.*preview-42.* 1") == %t'`
		host = g.hosts[0]
		host.await(t, fmt.Sprintf(problems, true))
		host.run(t, g.forgetScript)
		host.await(t, fmt.Sprintf(problems, false))
		g.awaitHealthy()
		host.await(t, "peer doctor")
	})
}

// A group is an autoscaling group on a lan.
type group struct {
	t        *testing.T
	cloud    *machine   // its home directory, which hosts know as $CLOUD, has the image and the logs
	hosts    []*machine // the running hosts, oldest first
	launched int

	scaleInScript string
	forgetScript  string
}

// fetchSecret stands in for a secret store. During an outage, it fails after some output.
const fetchSecret = `#!/bin/sh
	if rm "$CLOUD/outage" 2>/dev/null; then echo unavailable; exit 1; fi
	cat "$CLOUD/gossip.key"`

// systemctlStart stands in for systemd, and can only start units.
const systemctlStart = `#!/bin/bash
	for unit in "${@:2}"; do
		case $unit in
		peer)
			setpriv --reuid peer --regid peer --clear-groups peer agent &
			until [ -S /run/peer/peer.sock ]; do kill -0 $! || exit; sleep 0.1; done;;
		peer-elect@scheduler) peer elect --restart scheduler -- worker & ;;
		peer-elect@mail) peer elect --restart --shards 12 mail -- worker & ;;
		*) exit 5;;
		esac
		echo $! >>units.pid
	done >>peer.log 2>&1`

// exclusiveWorker holds a file lock for as long as it lives, so a second owner cannot go unnoticed.
const exclusiveWorker = `#!/bin/sh
	work=${PEER_SHARD:-leader}
	exec 9>>"$CLOUD/owners/$work"
	flock -n 9 || echo "$HOST is a second owner of $work" >>"$CLOUD/failures"
	echo $HOST >"$CLOUD/owners/$work"
	exec sleep infinity`

// callerLoop is appended to the manual's pick loop. It also records changes of the host's status.
const callerLoop = `
import json, os, re

def log(file: str, text: str) -> None:
    with open(os.path.join(os.environ["CLOUD"], file), "a") as out:
        out.write(f"{time.strftime('%T')} {os.environ['HOST']}: {text}\n")

previous = "ok"
while True:
    try:
        log("calls", get("web", "/healthz").strip())
        verdict = json.load(urlopen("http://127.0.0.1:7980/v1/status"))["verdict"]
        status = "ok" if verdict["ok"] else re.sub(r"for \d+m?s", "for a while", verdict["text"])
        if status != previous:
            log("timeline", status)
        previous = status
    except Exception as error:
        log("failures", repr(error))
    time.sleep(0.2)`

// plugIn connects the new host $host to the lan at $addr, and adds it to the seed name.
const plugIn = `
	mkdir ../$host
	ip netns add $host
	ip link add $host up master lan type veth peer name eth0 netns $host
	ip -n $host addr add $addr/24 dev eth0
	ip -n $host link set eth0 up
	ip -n $host link set lo up
	echo "$addr peers.shop.internal # $host" >>hosts`

// unpackImage gives a host what the package and the image provide, and starts its web server.
// Its poweroff stops the units in reverse order, as systemd would.
const unpackImage = `
	export CLOUD=$(realpath ../workstation)
	mount --bind "$CLOUD/bin" /usr/local/bin
	mount --bind "$CLOUD" /mnt
	ln -sf /mnt/hosts /etc/hosts
	echo peer:x:7946:7946::/:/bin/false >>/etc/passwd
	echo peer:x:7946: >>/etc/group
	install -d -o peer /var/lib/peer /run/peer
	install -D -m 644 "$CLOUD/image.yaml" /etc/peer/peer.yaml
	poweroff() {
		for pid in $(tac units.pid); do
			kill $pid
			tail --pid $pid -s 0.1 -f /dev/null
		done
	}
	echo $HOST >healthz
	/usr/bin/python3 -m http.server 8080 2>/dev/null &`

func newGroup(t *testing.T, lan *lan) *group {
	page := codeBlocks(t, "cmd/peer/manual/autoscaling.md")
	if len(page) != 4 {
		t.Fatalf("the page has %d blocks, want the settings and the scripts to boot, scale in and forget", len(page))
	}
	python := codeBlocks(t, "cmd/peer/manual/python.md")
	pick := slices.IndexFunc(python, func(b block) bool { return strings.Contains(b.text, "def get(service, path)") })
	if pick < 0 {
		t.Fatal("python.md has no pick loop called get")
	}

	cloud := lan.machines[workstation]
	cloud.run(t, "mkdir -p bin owners; touch calls failures; go build -o bin/peer ./cmd/peer; bin/peer keygen -o gossip.key")
	for file, text := range map[string]string{
		"hosts":            "127.0.0.1 localhost\n10.0.0.9 redis.lan",
		"image.yaml":       readText(t, "cmd/peer/packaging/systemd/peer.yaml") + page[0].text,
		"boot.sh":          page[1].text,
		"caller.py":        python[pick].text + callerLoop,
		"bin/fetch-secret": fetchSecret,
		"bin/systemctl":    systemctlStart,
		"bin/worker":       exclusiveWorker,
	} {
		cloud.run(t, fmt.Sprintf("cat >%s <<'END'\n%s\nEND", file, text))
	}
	cloud.run(t, "chmod 755 . bin bin/*")
	return &group{t: t, cloud: cloud, scaleInScript: page[2].text, forgetScript: page[3].text}
}

func hostName(m *machine) string { return filepath.Base(m.home) }

// note adds the start of a phase to the timeline.
func (g *group) note(phase string) {
	g.cloud.run(g.t, fmt.Sprintf("echo $(date -u +%%T) == %q >>timeline", phase))
}

// grow boots n hosts together. Each starts making calls once it can find the service.
func (g *group) grow(n int) {
	var added []*machine
	for range n {
		g.launched++
		name := fmt.Sprintf("vm-%d", g.launched)
		g.cloud.run(g.t, fmt.Sprintf("host=%s addr=10.0.0.%d", name, 100+g.launched)+plugIn)
		host := startMachine(g.t, filepath.Join(g.cloud.home, "..", name),
			"ip", "netns", "exec", name, "unshare", "--uts", "--pid", "--mount-proc", "--fork", "sh", "-ec", bootHost)
		host.run(g.t, unpackImage)
		host.run(g.t, `sh "$CLOUD/boot.sh" >>peer.log 2>&1 &`)
		added = append(added, host)
	}
	for _, host := range added {
		host.await(g.t, "peer next web")
		host.run(g.t, `PYTHONPATH="$CLOUD/agent/api/python" /usr/bin/python3 "$CLOUD/caller.py" 2>>"$CLOUD/failures" & caller=$!`)
	}
	g.hosts = append(g.hosts, added...)
	g.awaitHealthy()
	for _, host := range added {
		host.run(g.t, "echo $caller >>units.pid")
		host.await(g.t, `grep -q " $HOST: " "$CLOUD/calls"; grep -q ": $HOST$" "$CLOUD/calls"`) // it has made and served a call
	}
}

// shrink scales in the n oldest hosts together.
func (g *group) shrink(n int) {
	leaving := slices.Clone(g.hosts[:n])
	for _, host := range leaving {
		host.run(g.t, "(set -e\n"+g.scaleInScript+") >>peer.log 2>&1 &")
	}
	for _, host := range leaving {
		host.run(g.t, "wait $!")
		g.cutPower(host)
	}
	g.awaitHealthy()
}

// cutPower unplugs a host, so that nobody sees its connections close, and then ends its PID
// namespace. Its caller freezes first, so that it makes no call in between.
func (g *group) cutPower(host *machine) {
	host.run(g.t, "kill -STOP -- $caller || true; ip link set eth0 down")
	fmt.Fprintln(host.input, "exit")
	g.cloud.run(g.t, fmt.Sprintf("sed -i '/# %s$/d' hosts", hostName(host)))
	g.hosts = slices.DeleteFunc(g.hosts, func(m *machine) bool { return m == host })
}

// awaitHealthy waits until the leader and all shards run, and every host has its share of the
// shards, sees all the running hosts and reports ok.
func (g *group) awaitHealthy() {
	const healthy = `curl -s http://127.0.0.1:7980/v1/status | jq -e '.verdict, (.verdict.ok and .selector.eligible == %d)'`
	for _, host := range g.hosts {
		host.await(g.t, fmt.Sprintf(healthy, len(g.hosts)))
		host.await(g.t, fmt.Sprintf(`[ $(cat "$CLOUD"/owners/[0-9]* | grep -cx $HOST) -ge %d ]`, 12/len(g.hosts)))
	}
	// The owner's name shows that the work has moved. Testing its file lock could disturb a new owner.
	var names []string
	for _, host := range g.hosts {
		names = append(names, hostName(host))
	}
	g.cloud.await(g.t, fmt.Sprintf("[ $(cat owners/* | grep -cxE %q) = 13 ]", strings.Join(names, "|")))
}

func (g *group) checkLogs() {
	fmt.Print(g.cloud.run(g.t, "cat timeline; wc -l calls"))
	if failures := g.cloud.run(g.t, "cat failures"); failures != "" {
		g.t.Errorf("want no failed call and no second owner, got:\n%s", failures)
	}
}
