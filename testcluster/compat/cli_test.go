package compat_test

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/peerhq/peer/testcluster"
	"github.com/peerhq/peer/testcluster/testredis"
)

var (
	helpCommand  = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) `)
	helpFlag     = regexp.MustCompile(`(?m)^  (--?[\w-]+(?:, --?[\w-]+)*)( \S+)?  .*`)
	helpWrap     = regexp.MustCompile(`\n {8,}`) // where the description of a flag continues
	helpVariable = regexp.MustCompile(`\$PEER_\w+`)
	helpExitCode = regexp.MustCompile(`(?m)^  (\d+)  `)
	envVariable  = regexp.MustCompile(`(?m)^PEER_\w+`)
)

func describeCLI(t *testing.T, p peer) facts {
	f := facts{}
	for _, m := range helpCommand.FindAllStringSubmatch(p.must(t, nil, "help"), -1) {
		f.addCommand(t, p, m[1])
	}
	// A deprecated command may be missing from the lists.
	for _, r := range testcluster.Releases {
		for subject := range readFacts(t, filepath.Join("testdata", r.Name, "cli.txt")) {
			if command, ok := strings.CutPrefix(subject, "command "); ok {
				f.addCommand(t, p, command)
			}
		}
	}
	f.addScript(t, p)
	return f
}

// addCommand adds the facts from the help text of a command and its subcommands. It does nothing if
// there is no such command.
func (f facts) addCommand(t *testing.T, p peer, command string) {
	if _, done := f["command "+command]; done {
		return
	}
	help := p.run(t, nil, strings.Fields("help "+command)...).stdout
	if strings.HasPrefix(help, "# ") { // a page of the manual, which may share its name with a command
		help = p.run(t, nil, strings.Fields(command+" --help")...).stdout
	}
	if !strings.HasPrefix(help, "peer "+command+":") {
		return
	}
	f.add("command " + command)
	for _, m := range helpExitCode.FindAllStringSubmatch(help, -1) {
		f.add("command "+command, "exit code "+m[1])
	}
	for _, m := range helpFlag.FindAllStringSubmatch(helpWrap.ReplaceAllString(help, "  "), -1) {
		properties := append(helpVariable.FindAllString(m[0], -1), "with a value")
		if m[2] == "" {
			properties[len(properties)-1] = "without a value"
		}
		if strings.HasSuffix(m[0], "repeatable") {
			properties = append(properties, "repeatable")
		}
		for name := range strings.SplitSeq(m[1], ", ") {
			f.add("flag "+command+" "+name, properties...)
		}
	}
	for _, m := range helpCommand.FindAllStringSubmatch(help, -1) {
		if m[1] != "peer" { // lines that start with "peer" are examples
			f.addCommand(t, p, command+" "+m[1])
		}
	}
}

// script lists the commands to run, in order, against one agent that has the service web.
const script = `version -o json
status -o json
health
members -o json
members a -o json
members -o name
members nobody
services -o json
services web -o json
services -o addr web
services nothing
next web
next web -o json
next --policy by_key --key k web
next nothing
rtt -o json
keyring list -o json
tags set rack=r1
tags -o json
tags unset rack
services register job --port 81 --ttl 1m --tag x --meta k=v --weight 2
services pass job
services drain job
services drain --off job
drain --service job
undrain --service job
services deregister job
services deregister job
event deploy v1
forget a
lock x -- env
lock x -- false
lock x -- ./missing
elect x -- env
locks -o json
locks free
watch --once web -- env
watch --once web -- cat
log-level info
reload
health --docker
config validate --strict
forget --failed
event --wait 5s deploy v1
services register brief --port 82 --ttl 1m --expire-after 1h
services deregister brief
lock --slots 2 x -- env
lock --shared x -- env
elect --slots 2 x -- env
elect --yield-on-drain x -- env
elect --service db --port 5432 db -- env
shards nothing
lock --no-history x -- env
elect --priority 1 --stop-timeout 1m --on-hup restart x -- env
elect --prefix-output x -- true
history -o json
history x -o json
history nothing
handover nothing
drain --until-stopped --wait 1m
undrain
lock --connect-wait 1m x -- env
watch --connect-wait 1m --once web -- env
elect --service db --port 5432 --at 192.0.2.1 db -- env
health --election nothing
history --forget x
history --forget nothing
lock --expect 26h x -- env
lock --expect @daily x -- env
lock --expect never x -- env
next --service-tag v1 web
next --service-tag canary web
lock --expect 7d x -- env
lock --expect @reboot x -- env
lock x --ttl 1m -- env
elect x --ttl 1m -- env
watch web --once -- env
lock --at-most 1m --stop-timeout 1m x -- env
lock --at-most 1ms x -- sleep 60
job --at-least 1h --at-most 1m --expect 26h nightly -- env
job --at-least 1h nightly -- false
lock --stop-signal INT --at-most 1m x -- env
job --stop-signal INT --at-least 1h hourly -- env`

// shardScript runs after script, while the agent's host owns both shards of mail.
const shardScript = `shards -o json
shards mail -o json
shards -o name
next --policy owner --key anna mail
next --policy owner --key bert mail`

// addScript adds what a shell script can observe: exit codes, output, and the environment variables
// passed to COMMAND.
func (f facts) addScript(t *testing.T, p peer) {
	redis := "redis://" + testredis.StartAny(t).Addr()
	a := p.start(t, p.agentDir(t, "services: [{name: web, port: 80, addr: 192.0.2.1, tags: [v1]}]"), "a", "127.0.0.1", "--redis", redis)
	a.await("GET /readyz")
	a.await("GET /v1/next?service=web")
	a.await("GET /v1/locks")
	env := append(a.env, "PEER_REDIS_URL="+redis)
	f.addRuns(t, p, env, script)
	if f["command shards"] == nil {
		return
	}
	for _, name := range envVariable.FindAllString(p.runShards(t, a), -1) {
		f.add("run elect --shards", "sets "+name)
	}
	f.addRuns(t, p, env, shardScript)
}

// addRuns runs each line of a script.
func (f facts) addRuns(t *testing.T, p peer, env []string, script string) {
	for line := range strings.SplitSeq(script, "\n") {
		r := p.run(t, env, strings.Fields(line)...)
		subject := "run " + line
		if f[subject] != nil {
			subject += " (again)"
		}
		if r.code == 64 { // usage error: this version lacks the command or flag
			continue
		}
		f.add(subject, fmt.Sprint("exit code ", r.code))
		switch {
		case strings.HasSuffix(line, " env"):
			for _, name := range envVariable.FindAllString(r.stdout, -1) {
				f.add(subject, "sets "+name)
			}
		case strings.HasSuffix(line, " json"), strings.HasSuffix(line, " cat"):
			f.addShape("output of "+line+" $", decode(r.stdout), 1) // the "http" part covers the nested fields
		case strings.HasPrefix(line, "next"), strings.Contains(line, " -o "):
			f.add(subject, fmt.Sprintf("prints %q", r.stdout))
		}
	}
}
