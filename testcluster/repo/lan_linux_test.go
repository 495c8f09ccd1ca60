package repo_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

const workstation = "workstation"

var hostNames = []string{"host-a", "host-b", "host-c"}

// A lan is an isolated network. It contains the hosts, a workstation with a copy of the source
// code, and a Redis server at redis.lan.
type lan struct {
	dir      string // has a home directory for each machine
	machines map[string]*machine
}

// lanDir is the environment variable that passes the lan's directory to the re-executed test.
const lanDir = "PEER_TEST_LAN_DIR"

// inNamespaces runs the calling test again in namespaces of its own, and calls f there.
func inNamespaces(t *testing.T, f func(*lan)) {
	if dir := os.Getenv(lanDir); dir != "" {
		f(startLAN(t, dir))
		return
	}
	// When the first process of a PID namespace ends, the kernel ends all others.
	unshare := []string{"--net", "--uts", "--pid", "--mount-proc", "--fork", "--kill-child"}
	const probe = "ip link add type veth && for program in bash nsenter curl jq redis-server python3 npm; do command -v $program; done; ls " + debianWheels + "/wheel-*; /usr/bin/python3 -c 'import requests'"
	if out, err := exec.Command("unshare", append(unshare, "sh", "-ec", probe)...).CombinedOutput(); err != nil {
		testenv.Unavailable(t, "netns", fmt.Sprintf("needs root, ip, util-linux, curl, jq, redis-server, npm, python3-requests, python3-venv and python3-wheel-whl: %v %s", err, out))
	}
	dir := t.TempDir()
	copySources(t, filepath.Join(dir, workstation))

	self := []string{os.Args[0], "-test.run=^" + t.Name() + "$", "-test.timeout=15m"}
	cmd := exec.CommandContext(t.Context(), "unshare", append(unshare, self...)...)
	cmd.Env = slices.DeleteFunc(testenv.CleanEnv(), func(v string) bool {
		name, _, _ := strings.Cut(strings.ToUpper(v), "=")
		return strings.HasSuffix(name, "_PROXY") || strings.HasPrefix(name, "XDG_RUNTIME")
	})
	cmd.Env = append(cmd.Env, lanDir+"="+dir, "PEER_TEST_TIER="+os.Getenv("PEER_TEST_TIER"))
	out, err := cmd.CombinedOutput()
	t.Logf("\n%s", out)
	if err != nil {
		t.Fatal(err)
	}
}

// copySources copies the files that a source archive would contain to dir, and downloads the
// modules needed to build them.
func copySources(t *testing.T, dir string) {
	t.Helper()
	shell(t, ".", []string{"DIR=" + dir}, `mkdir "$DIR"
		tar -c --exclude=./.git --exclude=./.ci --exclude=./dist --exclude=./peer --exclude='./*.key' --exclude=testdata . | tar -x -C "$DIR"
		go list -deps ./cmd/peer`)
}

// setUpLAN runs on the workstation, which also has the bridge and Redis. Without a fixed MAC address,
// the bridge may take that of a port added later, which cuts the running hosts off from Redis.
const setUpLAN = `
	mount -t tmpfs none /run
	ip link set lo up
	ip link add lan address 02:00:00:00:00:09 up type bridge
	ip addr add 10.0.0.9/24 dev lan
	redis-server --bind 10.0.0.9 --protected-mode no --save '' --daemonize yes
	n=1
	for host in $HOSTS; do
		mkdir $host
		ip netns add $host
		ip link add $host up master lan type veth peer name eth0 netns $host
		ip -n $host addr add 10.0.0.$n/24 dev eth0
		ip -n $host link set eth0 up
		ip -n $host link set lo up
		n=$((n + 1))
	done`

// bootHost runs in the home directory of the host $HOST, empties the directories in which peer would
// be set up, and becomes the host's shell. As on Debian, the host's own name resolves to 127.0.1.1.
const bootHost = `
	echo $HOST >/proc/sys/kernel/hostname
	echo $$ >.pid
	mkdir .etc .local-bin
	cp /etc/passwd /etc/group .etc
	printf '127.0.0.1 localhost\n10.0.0.1 host-a\n10.0.0.2 host-b\n10.0.0.3 host-c\n10.0.0.9 redis.lan\n' |
		sed "s/.* $HOST/127.0.1.1 $HOST/" >.etc/hosts
	mount --bind .etc /etc
	mount --bind /usr/local/bin .local-bin
	for dir in /run /var/lib /usr/local/bin; do mount -t tmpfs -o mode=755 none $dir; done
	HOME=$PWD PATH=/usr/local/bin:$PATH:$PWD/.local-bin exec bash`

// remoteCommands stand in for ssh and scp in the workstation's shell.
const remoteCommands = `
	ssh() { nsenter -t "$(cat "../${1#root@}/.pid")" --mount --net --uts --wd "${@:2}"; }
	scp() {
		[ "$1" != -p ] || shift
		local host=${!#}
		local path=${host#*:}
		tar -c "${@:1:$#-1}" | ssh "${host%%:*}" tar -x -C "${path:-.}"
	}`

// debianWheels has the build tools that pip would otherwise download.
const debianWheels = "/usr/share/python-wheels"

// workstationEnv lets pip and npm work without a registry, and hides the real host's peer.yaml.
// Debian's build tools work only with Debian's Python. The README runs it only to create a virtual
// environment, in which pip then finds Debian's requests.
const workstationEnv = `
	export PIP_NO_INDEX=1 PIP_FIND_LINKS=` + debianWheels + ` npm_config_offline=true PEER_CONFIG=/dev/null
	python3() { /usr/bin/python3 "$@" --system-site-packages; }`

func startLAN(t *testing.T, dir string) *lan {
	if os.Getpid() != 1 {
		t.Fatalf("%s is set, but this is not the test's own namespace", lanDir)
	}
	shell(t, dir, []string{"HOSTS=" + strings.Join(hostNames, " ")}, setUpLAN)
	l := &lan{dir: dir, machines: map[string]*machine{}}
	l.machines[workstation] = startMachine(t, filepath.Join(dir, workstation), "bash")
	l.machines[workstation].run(t, remoteCommands)
	l.machines[workstation].run(t, workstationEnv)
	for _, name := range hostNames {
		l.machines[name] = startMachine(t, filepath.Join(dir, name), "ip", "netns", "exec", name, "unshare", "--uts", "sh", "-ec", bootHost)
	}
	return l
}

// A machine is a shell that keeps its jobs and variables from one command to the next.
type machine struct {
	home     string
	input    io.Writer
	statuses *bufio.Scanner
	commands int
	hasAgent bool
}

func startMachine(t *testing.T, home string, command ...string) *machine {
	t.Helper()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir = home
	cmd.Env = append(testenv.CleanEnv(), "HOST="+filepath.Base(home))
	cmd.Stderr = os.Stderr
	input, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	statuses, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	m := &machine{home: home, input: input, statuses: bufio.NewScanner(statuses)}
	m.run(t, "trap 'status=$?' ERR")
	return m
}

// try runs a script, and reports whether each of its commands has succeeded.
func (m *machine) try(t *testing.T, script string) (output string, ok bool) {
	t.Helper()
	m.commands++
	file := filepath.Join(m.home, fmt.Sprintf(".output-%d", m.commands))
	fmt.Fprintf(m.input, "status=0; {\n%s\n} </dev/null >%q 2>&1; echo $status\n", script, file)
	if !m.statuses.Scan() {
		t.Fatalf("the shell in %s has ended at\n%s", m.home, script)
	}
	return readText(t, file), m.statuses.Text() == "0"
}

// run runs a script that must succeed, and returns its output.
func (m *machine) run(t *testing.T, script string) string {
	t.Helper()
	output, ok := m.try(t, script)
	if !ok {
		t.Fatalf("failed on %s:\n%s\n%s", filepath.Base(m.home), script, output)
	}
	return output
}

// await waits until the shell command in condition succeeds.
func (m *machine) await(t *testing.T, condition string) {
	t.Helper()
	m.awaitFor(t, time.Minute, condition)
}

func (m *machine) awaitFor(t *testing.T, limit time.Duration, condition string) {
	t.Helper()
	for end := time.Now().Add(limit); ; time.Sleep(200 * time.Millisecond) {
		output, ok := m.try(t, "set -o pipefail; "+condition+"; set +o pipefail")
		if ok {
			return
		}
		if time.Now().After(end) {
			log, _ := m.try(t, "cat peer.log")
			t.Fatalf("timed out on %s waiting for: %s\n%s%s", filepath.Base(m.home), condition, output, log)
		}
	}
}

// foreground starts a command in the workstation's namespaces. It runs until stop presses Ctrl-C.
func (m *machine) foreground(t *testing.T, command string) (stop func()) {
	t.Helper()
	cmd := exec.Command("bash", "-c", command)
	cmd.Dir = m.home
	cmd.Env = append(testenv.CleanEnv(), "PEER_CONFIG="+os.DevNull)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)
		_ = cmd.Wait() // the error only reports the signal
	}
}
