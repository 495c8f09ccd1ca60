package compat_test

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/testredis"
)

// storedConfig keeps members and old keys for a century, so that test data does not expire.
const storedConfig = `forget_after: 876000h
key_grace: 876000h
tags: {role: web, old: x}
services: [{name: fixed, port: 70}, {name: spare, port: 71}]
`

// storedIP is the address in stored files. Agents dial the members that they remember, and no
// other test listens here.
const storedIP = "127.77.0.1"

// recordDataDir makes an agent persist every kind of state, kills it, and saves its files as test
// data.
func recordDataDir(t *testing.T, p peer, release string) {
	dir := p.agentDir(t, storedConfig)
	other := p.agentDir(t, "tags: {role: db}")
	writeFile(t, filepath.Join(other, "gossip.key"), readFile(t, filepath.Join(dir, "gossip.key")))
	a := p.start(t, dir, "a", storedIP)
	p.start(t, other, "b", storedIP, "--join", a.gossip)
	a.await("GET /v1/members/b")
	a.await(`PUT /v1/services/web {"port":80,"addr":"192.0.2.1","tags":["v1","v2"],"weight":7,"meta":{"k":"é \"v\""}}`)
	a.await(`PUT /v1/services/job {"port":81,"check":{"ttl_ms":60000}}`)
	a.await(`PUT /v1/services/db {"port":82,"check":{"tcp":"` + storedIP + `:82","interval_ms":5000,"rise":1}}`)
	a.await(`PUT /v1/services/new {"port":83,"draining":true}`)
	a.await(`PUT /v1/services/fixed/drain {"draining":true}`)
	a.await(`PUT /v1/services/db/drain {"draining":true}`)
	// Not every release has these.
	a.ask(`PUT /v1/services/web {"id":"web-2","port":84,"local":true,"checks":[{"ttl_ms":60000},{"http":"http://` + storedIP + `:84/"}]}`)
	a.ask(`PUT /v1/services/job/drain {"draining":true,"reason":"migration"}`)
	recordVersion2(t, a, dir)
	recordVersion3(a)
	recordReservedID(a)
	recordCrash(t, a, dir)
	awaitInFile(t, dir, "rotation.json", "service_tag=v1") // since v0.9.0
	awaitInFile(t, dir, "local-rotation.json", `"web"`)    // since v0.15.0
	a.ask(`PATCH /v1/tags {"set":{"rack":"r2","role":"db"},"unset":["old"]}`)
	a.ask(`PUT /v1/drain {"draining":true,"reason":"new kernel"}`)
	p.must(t, a.env, "keyring", "rotate")
	if !eventually(func() bool {
		members, _ := os.ReadFile(filepath.Join(dir, "data", "members.json"))
		return strings.Contains(string(members), `"b"`)
	}) {
		t.Fatal("members.json does not name the other member")
	}
	// Version 4 (v0.10.0) names the host, which only the tests of cluster/internal/datadir read.
	if !strings.Contains(readFile(t, filepath.Join(dir, "data", "members.json")), `"host"`) {
		t.Fatal("members.json does not name its host: record on a machine that has a machine id")
	}
	a.kill()
	copyFiles(t, dir, filepath.Join(release, "agent"))
}

// storedHeader is the value of a check's header, which no API shows.
const storedHeader = "stored-header-value"

// recordVersion2 makes an agent (v0.3.0 or later) store registrations that require version 2 of
// services.json. It also makes the agent write check reports to reports.json.
func recordVersion2(t *testing.T, a *agent, dir string) {
	registered := a.askConsul(`PUT /v1/agent/service/register {"ID":"api-1","Name":"api","Port":85,"Checks":[` +
		`{"CheckID":"alive","Name":"Alive","Notes":"a note","TTL":"24h","DeregisterCriticalServiceAfter":"2h"},{"TTL":"24h"}]}`)
	if registered.status != 200 {
		return
	}
	a.await(`PUT /v1/services/shop {"port":86,"expire_after_ms":3600000,"check":{"http":"https://` + storedIP + `:86/",` +
		`"method":"HEAD","header":{"X-Key":["` + storedHeader + `"]},"disable_redirects":true,"tls_server_name":"shop.example"}}`)
	for _, path := range []string{"service/maintenance/api-1?enable=true&reason=deploy", "check/pass/service:api-1:2", "check/warn/alive?note=slow"} {
		if got := a.askConsul("PUT /v1/agent/" + path); got.status != 200 {
			t.Fatalf("PUT %s = %d %s, want 200", path, got.status, got.text)
		}
	}
	if !eventually(func() bool {
		reports, _ := os.ReadFile(filepath.Join(dir, "data", "reports.json"))
		return strings.Contains(string(reports), "slow")
	}) {
		t.Fatal("reports.json lacks the last report")
	}
}

// recordVersion3 makes an agent (v0.4.0 or later) store a registration that requires version 3 of
// services.json. Earlier releases reject the long tag.
func recordVersion3(a *agent) {
	a.askConsul(`PUT /v1/agent/service/register {"Name":"rpc","Port":87,"Tags":["first","` + strings.Repeat("t", 256) + `","last"],` +
		`"TaggedAddresses":{"grpc":{"Address":"grpc://192.0.2.1:87","Port":87}}}`)
}

// addVersion3 adds the data from recordVersion3 that addServices does not cover.
func (f facts) addVersion3(a *agent) {
	if got := a.askConsul("GET /v1/agent/service/rpc"); got.status == 200 {
		f.addValues("consul service rpc", got.json, "Tags", "TaggedAddresses")
	}
}

// These requests announce the same name and port at two addresses.
const (
	announceDrained   = `POST /v1/services/cart/hold {"port":88,"addr":"192.0.2.1"}`
	announceBystander = `POST /v1/services/cart/hold {"port":88,"addr":"192.0.2.2"}`
)

// recordReservedID drains an announced instance, which makes an agent (v0.8.0 or later) store the
// instance's id and address in reserved-ids.json.
func recordReservedID(a *agent) {
	if a.ask(announceDrained).status == 200 {
		a.await(`PUT /v1/services/cart-88/drain {"draining":true,"reason":"bad disk"}`)
	}
}

// recordCrash kills a process that has announced an instance, which makes an agent (v0.21.0 or later) store the instance in
// crashed.json.
func recordCrash(t *testing.T, a *agent, dir string) {
	announcer := exec.Command("curl", "-sN", "--unix-socket", a.socket, "-H", "Content-Type: application/json",
		"-d", `{"port":89,"tags":["blue"]}`, "http://peer/v1/services/till/hold")
	if err := announcer.Start(); err != nil {
		t.Fatal(err)
	}
	a.await("GET /v1/services/till")
	_ = announcer.Process.Kill()
	_ = announcer.Wait() // the error only reports the signal
	awaitInFile(t, dir, "crashed.json", "till-89")
}

// awaitInFile waits until an agent has stored text in a file that says what is in rotation. Those
// files matter only for seconds after a start, so the tests of agent/internal/recent read them.
func awaitInFile(t *testing.T, dir, name, text string) {
	if !eventually(func() bool {
		stored, _ := os.ReadFile(filepath.Join(dir, "data", name))
		return strings.Contains(string(stored), text)
	}) {
		t.Fatalf("%s lacks %s", name, text)
	}
}

var (
	reportTime = regexp.MustCompile(`"at": ?"[^"]+"`)
	reportBoot = regexp.MustCompile(`"boot": ?"[^"]+",`)
)

// renewReports sets the stored reports' timestamps to now and removes their boot, because reports
// expire within a day and at a reboot.
func renewReports(t *testing.T, dir string) {
	path := filepath.Join(dir, "data", "reports.json")
	if _, err := os.Stat(path); err != nil {
		return // a release before v0.3.0
	}
	now := fmt.Sprintf(`"at":%q`, time.Now().UTC().Format(time.RFC3339))
	writeFile(t, path, reportBoot.ReplaceAllString(reportTime.ReplaceAllString(readFile(t, path), now), ""))
}

var crashTime = regexp.MustCompile(`"crashed_at": ?"[^"]+"`)

// renewCrashes dates the stored crashes at now, because a crashed instance expires within a week.
func renewCrashes(t *testing.T, dir string) {
	path := filepath.Join(dir, "data", "crashed.json")
	if _, err := os.Stat(path); err != nil {
		return // a release before v0.21.0
	}
	now := fmt.Sprintf(`"crashed_at":%q`, time.Now().UTC().Format(time.RFC3339))
	writeFile(t, path, crashTime.ReplaceAllString(readFile(t, path), now))
}

// addVersion2 adds the data from recordVersion2 that addServices does not cover.
func (f facts) addVersion2(t *testing.T, a *agent, dir string) {
	for id, check := range object(a.askConsul("GET /v1/agent/checks").json) {
		if at(check, "ServiceID") == "api-1" {
			f.addValues("consul check "+id, check, "Name", "Notes", "Status", "Output")
		}
	}
	// No API exposes these settings, so look for them in the file that this binary wrote.
	stored := readFile(t, filepath.Join(dir, "data", "services.json"))
	for _, text := range []string{storedHeader, "HEAD", "disable_redirects", "shop.example", "3600000", "7200000"} {
		if strings.Contains(stored, text) {
			f.add("services.json after a change", "has "+text)
		}
	}
}

// copyFiles copies a directory tree and makes the copies private, because git does not preserve
// those permissions.
func copyFiles(t *testing.T, from, to string) {
	err := fs.WalkDir(os.DirFS(from), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			writeFile(t, filepath.Join(to, path), readFile(t, filepath.Join(from, path)))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// heldLock has characters that need escaping in a key.
const heldLock = "a{b}%/é c"

// A redisDump is a snapshot of the data in Redis.
type redisDump struct {
	Time     time.Time
	Commands [][]string

	// Only the dump of recordTerm has these fields of INFO. That of v0.14.0 has only the first.
	ReplicationID string `json:",omitempty"`
	RunID         string `json:",omitempty"`
	FullSyncs     string `json:",omitempty"`
}

// recordRedis saves the Redis keys for a held lock with two waiters, a lock kept by --at-least, a
// released lock, a semaphore, a shared lock, an election and the history.
func recordRedis(t *testing.T, p peer, release string) {
	addr := testredis.Start(t).Addr()
	env := []string{"PEER_REDIS_URL=redis://" + addr, "PEER_TEST_EXIT_TIMEOUT=10s"} // time to record each run's end
	path := "/v1/locks/" + url.PathEscape(heldLock)
	a := p.start(t, p.agentDir(t, "{}"), "a", storedIP, "--redis", "redis://"+addr)
	a.await("POST " + path + ` {"ttl_ms":300000,"command":"backup","pid":7}`)
	for n := range 2 {
		p.spawn(t, append(env, "PEER_NAME=b"), "lock", "--ttl", "2m", heldLock, "--", "true")
		if !eventually(func() bool { return len(list(at(a.ask("GET "+path).json, "waiters"))) > n }) {
			t.Fatal("timed out waiting for the HTTP API to list the lock's new waiter")
		}
	}
	p.must(t, append(env, "PEER_NAME=b"), "lock", "released", "--", "true")
	p.run(t, append(env, "PEER_NAME=b"), "lock", "--at-least", "5m", "nightly", "--", "true") // not in every release
	if a.ask("GET /v1/shards").status == 200 {                                                // shards and slots were both added in v0.3.0
		for pid := range 2 {
			a.await(fmt.Sprintf(`POST /v1/locks/pool {"ttl_ms":300000,"slots":3,"command":"worker","pid":%d}`, 10+pid))
			a.await(fmt.Sprintf(`POST /v1/locks/readers {"ttl_ms":300000,"shared":true,"command":"reader","pid":%d}`, 20+pid))
		}
	}
	if a.ask("GET /v1/history").status == 200 { // since v0.4.0
		recordRuns(t, p, a, env)
	}
	recordHostPID(t, p, a)
	dumpRedis(t, addr).write(t, release)
}

// dumpRedis returns all data of the server at addr.
func dumpRedis(t *testing.T, addr string) redisDump {
	ctx := t.Context()
	rdb := redis.NewClient(&redis.Options{Addr: addr})
	dump := redisDump{Time: time.Now().UTC()}
	defer rdb.Close()
	add := func(command ...string) { dump.Commands = append(dump.Commands, command) }
	for _, key := range rdb.Keys(ctx, "*").Val() {
		switch kind := rdb.Type(ctx, key).Val(); kind {
		case "string":
			add("SET", key, rdb.Get(ctx, key).Val())
		case "hash":
			for field, value := range rdb.HGetAll(ctx, key).Val() {
				add("HSET", key, field, value)
			}
		case "zset":
			for _, z := range rdb.ZRangeWithScores(ctx, key, 0, -1).Val() {
				add("ZADD", key, strconv.FormatFloat(z.Score, 'f', -1, 64), fmt.Sprint(z.Member))
			}
		default:
			t.Fatalf("the Redis key %s has the type %s, which this test cannot record: add a case for it", key, kind)
		}
		if ttl := rdb.PTTL(ctx, key).Val(); ttl > 0 {
			add("PEXPIRE", key, fmt.Sprint(ttl.Milliseconds()))
		}
	}
	return dump
}

// has reports whether d contains key.
func (d redisDump) has(key string) bool {
	return slices.ContainsFunc(d.Commands, func(command []string) bool { return command[1] == key })
}

func (d redisDump) write(t *testing.T, dir string) {
	text, err := json.MarshalIndent(d, "", "\t")
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "redis.json"), string(text)+"\n")
}

func readDump(t *testing.T, dir string) (dump redisDump) {
	if err := json.Unmarshal([]byte(readFile(t, filepath.Join(dir, "redis.json"))), &dump); err != nil {
		t.Fatal(err)
	}
	return dump
}

// recordHostPID holds a lock from another pid namespace, which needs root. In version 2 of the lock
// keys (v0.9.0), such a holder has a host_pid.
func recordHostPID(t *testing.T, p peer, a *agent) {
	peer("unshare").spawn(t, a.env, "--pid", "--fork", "--kill-child", "--mount-proc", string(p), "lock", "--ttl", "5m", "contained", "--", "sleep", "600")
	if !eventually(func() bool { return at(a.ask("GET /v1/locks/contained").json, "holder", "host_pid") != nil }) {
		t.Fatal("the holder in a pid namespace has no host_pid")
	}
}

// recordRuns adds a failed job, a shard that yielded and a running leader to the history, which
// already contains the jobs from recordRedis.
func recordRuns(t *testing.T, p peer, a *agent, env []string) {
	p.run(t, append(env, "PEER_NAME=b"), "lock", "failed", "--", "sh", "-c", "exit 3")
	p.run(t, append(env, "PEER_NAME=b"), "elect", "retired", "--", "true")
	a.ask("DELETE /v1/history/retired") // since v0.5.0
	// Version 2 of the history (v0.6.0) lets a run have a deadline.
	for name, expect := range map[string]string{"interval": "26h", "cron": "0 3 * * *", "manual": "never"} {
		p.run(t, append(env, "PEER_NAME=b"), "lock", "--expect", expect, name, "--", "true")
	}
	// In version 3 (v0.7.0), a run inherits the previous run's schedule and can have a stop cause.
	p.run(t, append(env, "PEER_NAME=b"), "lock", "--expect", "26h", "kept", "--", "true")
	p.run(t, append(env, "PEER_NAME=b"), "lock", "kept", "--", "true")
	hung := at(a.await(`POST /v1/locks/hung {"ttl_ms":300000}`).json, "lease")
	a.ask(fmt.Sprintf(`POST /v1/history/hung {"lease":%q,"outcome":"yielded","stop_cause":"hung"}`, hung))
	// In version 4 (v0.10.0), a run can have a forced stop.
	p.run(t, append(env, "PEER_NAME=b"), "lock", "--at-most", "1s", "--stop-timeout", "1s", "killed", "--", "sh", "-c", `trap "" TERM; sleep 600`)
	// A job's record consists of locks in v0.18.0, and is one key since v0.19.0.
	p.run(t, append(env, "PEER_NAME=b"), "job", "--expect", "CRON_TZ=UTC 0 3 * * *", "scheduled", "--", "true")
	// Version 5 of the history (v0.19.0) marks maintenance. That release also has suspensions, and a log of alerts.
	p.run(t, append(env, "PEER_NAME=b"), "lock", "scheduled", "--", "true")
	a.ask(`PUT /v1/suspensions/scheduled {"reason":"é \"disks\""}`)
	p.run(t, append(env, "PEER_NAME=b"), "job", "--expect", "CRON_TZ=UTC 0 3 * * *", "broken", "--", "false")
	p.run(t, append(a.env, "XDG_STATE_HOME="+t.TempDir()), "alerts", "ops", "--", "true")
	// Since v0.20.0, Redis has the skips of a suspension and the declarations of peer cron.
	a.ask("POST /v1/suspensions/scheduled/skip")
	crontab := filepath.Join(t.TempDir(), "jobs.cron")
	writeFile(t, crontab, "CRON_TZ=Europe/Berlin\n# peer: yearly\n0 3 1 7 * true\n# peer: mistyped\n61 3 * * * true\n")
	p.run(t, append(a.env, "XDG_STATE_HOME="+t.TempDir()), "cron", crontab)
	lease := at(a.await(`POST /v1/locks/mail%2F0 {"ttl_ms":300000}`).json, "lease")
	a.await(fmt.Sprintf(`POST /v1/history/mail%%2F0 {"lease":%q,"kind":"shard","age_ms":2000,"lasted_ms":1500,"outcome":"yielded","reason":"é \"drained\""}`, lease))
	p.spawn(t, append(env, "PEER_NAME=b"), "elect", "--ttl", "5m", "scheduler", "--", "sleep", "600")
	if !eventually(func() bool { return len(list(at(a.ask("GET /v1/history/scheduler").json, "runs"))) == 1 }) {
		t.Fatal("the history lacks the leader")
	}
}

var runMetric = regexp.MustCompile(`(?m)^peer_run_.*`)

// addHistory adds the runs in Redis, and the metrics that sum them up.
func (f facts) addHistory(a *agent) {
	runs := list(at(a.ask("GET /v1/history").json, "runs"))
	if len(runs) == 0 {
		return // a release before v0.4.0
	}
	for _, run := range runs {
		f.addValues(fmt.Sprint("run of ", at(run, "name")), run,
			"node", "fence", "started", "ended", "outcome", "exit_code", "reason", "expect_ms", "next_due", "time_zone", "forced_stop", "maintenance")
	}
	f.addRecords(a)
	f.add("metrics of runs", runMetric.FindAllString(a.metricsWithRuns(), -1)...)
}

// addRecords adds what v0.19.0 and later keep in Redis beside the history.
func (f facts) addRecords(a *agent) {
	for _, name := range []string{"scheduled", "broken"} {
		record := at(a.ask("GET /v1/jobs/"+name+"/record").json, "record")
		for _, run := range list(at(record, "taken")) {
			f.addValues("record of "+name, record, "schedule", "time_zone", "ttl_ms", "failers")
			f.addValues("taken time of "+name, run, "due", "node", "fence", "attempt", "outcome", "exit_code", "command.exact", "command.line")
		}
	}
	for _, s := range list(at(a.ask("GET /v1/suspensions").json, "suspensions")) {
		f.addValues(fmt.Sprint("suspension of ", at(s, "name")), s, "reason", "by", "since")
	}
	for _, told := range list(at(a.ask("GET /v1/alerts/ops").json, "open")) {
		f.addValues(fmt.Sprint("told alert ", at(told, "key")), told, "text", "since", "told", "by", "codes")
	}
	for _, crontab := range list(at(a.ask("GET /v1/crontabs").json, "crontabs")) {
		f.addValues("crontab", crontab, "user", "mistakes", "first_mistake")
		for _, job := range list(at(crontab, "jobs")) {
			f.addValues(fmt.Sprint("declared job ", at(job, "name")), job, "schedule", "time_zone", "connect_wait_ms")
		}
	}
}

// metricsWithRuns returns a scrape that has the metrics of runs. The agent leaves them out when
// Redis takes more than a second.
func (a *agent) metricsWithRuns() (text string) {
	eventually(func() bool {
		text = a.ask("GET /metrics").text
		return runMetric.MatchString(text)
	})
	return text
}

// restoreRedis loads the dump into a Redis server whose clock is frozen one minute before the dump
// was taken. As a result, no waiter has expired, and the next fence is derived from the stored
// fence rather than from the clock.
func restoreRedis(t *testing.T, release string) (addr string) {
	return readDump(t, release).restore(t, -time.Minute).Addr()
}

// restore loads d into a Redis server whose clock is frozen at the time of the dump plus offset.
func (d redisDump) restore(t *testing.T, offset time.Duration) *miniredis.Miniredis {
	server := miniredis.RunT(t)
	server.SetTime(d.Time.Add(offset))
	rdb := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer rdb.Close()
	for _, command := range d.Commands {
		var args []any
		for _, arg := range command {
			args = append(args, arg)
		}
		if err := rdb.Do(t.Context(), args...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	return server
}

// addNextFence adds the token of grant, which comes from the stored ones. With a floor (v0.21.0 and later), all locks
// share one sequence, and the agent's own test lock may take a token first.
func (f facts) addNextFence(subject string, grant any, dump redisDump) {
	i := slices.IndexFunc(dump.Commands, func(command []string) bool { return command[1] == "peer:term:fence" })
	if i < 0 {
		f.addValues(subject, grant, "fence")
		return
	}
	floor, _ := strconv.ParseInt(dump.Commands[i][2], 10, 64)
	fence, _ := strconv.ParseInt(fmt.Sprint(at(grant, "fence")), 10, 64)
	f.add(subject, fmt.Sprint("fence just above the floor=", floor < fence && fence < floor+10))
}

func describeStored(t *testing.T, p peer, release string) facts {
	f := facts{}
	dir := t.TempDir()
	redisURL := "redis://" + restoreRedis(t, release)
	copyFiles(t, filepath.Join(release, "agent"), dir)
	renewReports(t, dir)
	renewCrashes(t, dir)

	// This Redis is new to the agent, and the member with which it would compare it is gone.
	a := p.start(t, dir, "a", storedIP, "--redis", redisURL, "--alone-after", "1ms")
	f.addMembersAndKeys("", a)
	f.addHistory(a)
	for _, lock := range list(at(a.await("GET /v1/locks").json, "locks")) {
		subject := fmt.Sprint("lock ", at(lock, "name"))
		f.addValues(subject, lock, "fence", "ttl_ms", "holder.node", "holder.pid", "holder.host_pid", "holder.command", "holder.since", "holder.finished")
		for _, holder := range list(at(lock, "holders")) {
			f.addValues(fmt.Sprint(subject, " holder ", at(holder, "pid")), holder, "node", "command", "fence", "since")
		}
		f.addValues(subject, lock, "slots", "shared")
		for _, waiter := range list(at(lock, "waiters")) {
			f.addValues(fmt.Sprint(subject, " waiter ", at(waiter, "position")), waiter, "node", "pid")
		}
	}
	for _, name := range []string{heldLock, "nightly", "released"} {
		got := a.ask("POST /v1/locks/" + url.PathEscape(name) + ` {"wait_ms":0}`)
		f.add("taking the lock "+name, fmt.Sprint("status ", got.status))
		if name == "released" {
			f.addNextFence("taking the lock "+name, got.json, readDump(t, release))
		}
	}
	// pool has one free slot of three, and readers admits only further readers.
	for n, request := range []string{`pool {"slots":2}`, `pool {"slots":3}`, `pool {"slots":3}`, `readers {}`, `readers {"shared":true}`} {
		f.add(fmt.Sprintf("taking a slot, step %d: %s", n+1, request), fmt.Sprint("status ", a.ask("POST /v1/locks/"+request).status))
	}

	// A change makes the agent write the files in its own format, which must lose nothing.
	a.await(`PUT /v1/services/extra {"port":90}`)
	p.must(t, a.env, "leave")
	eventually(func() bool { return a.ask("GET /livez").status == 0 })
	a.kill()
	a = p.start(t, dir, "a", storedIP)
	f.addMembersAndKeys(" after a restart", a)
	a.ask("POST /v1/members/b/forget") // an agent lists no services while it waits for a member
	f.addServices("", a)

	// The bystander is first, so only reserved-ids.json keeps it from getting the drained id.
	a.ask(announceBystander)
	a.ask(announceDrained)

	// Undrain the host, because a host drain masks the drains of individual services.
	if a.ask(`PUT /v1/drain {"draining":false}`).status == 200 {
		f.addServices(" after undrain", a)
	}
	f.addVersion2(t, a, dir)
	f.addVersion3(a)
	f.addTerm(t, p, release)
	return f
}

func (f facts) addServices(when string, a *agent) {
	for _, service := range list(at(a.await("GET /v1/services").json, "services")) {
		for _, i := range list(at(service, "instances")) {
			name := fmt.Sprint(at(service, "name"))
			if id, _ := at(i, "id").(string); id != "" && id != name {
				name += "/" + id
			}
			f.addValues("service "+name+when, i, "node", "addr", "port", "tags", "weight", "meta", "draining",
				"drain_reason", "local.host_only", "local.check.kind", "local.check.target")
			for n, check := range list(at(i, "local", "checks")) {
				f.addValues(fmt.Sprint("service ", name, " check ", n, when), check, "kind", "target")
			}
		}
	}
}

func (f facts) addMembersAndKeys(when string, a *agent) {
	for _, m := range list(at(a.await("GET /v1/members").json, "members")) {
		if name := at(m, "name"); name == "a" {
			f.addValues("member a"+when, m, "tags", "draining", "drain_reason")
		} else {
			f.addValues(fmt.Sprint("member ", name, when), m, "addr")
		}
	}
	for _, key := range list(at(a.await("GET /v1/keyring").json, "keys")) {
		f.addValues(fmt.Sprint("key ", at(key, "fingerprint"), when), key, "primary", "until")
	}
}
