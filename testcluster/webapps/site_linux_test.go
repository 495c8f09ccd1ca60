package webapps

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/testcluster"
)

// A service is an application under test. For the example's two services, start and reload are
// prefixes of commands in the example's README.
type service struct{ name, port, start, reload string }

var (
	fastapi  = service{name: "fastapi", port: "8001", start: "gunicorn app", reload: "pid="}
	express  = service{name: "express", port: "8002", start: "pm2-runtime", reload: "timeout 2m pm2 reload"}
	services = []service{fastapi, express}
)

const workersPerHost = 2

// A site is three hosts that run both services and share a data directory.
type site struct {
	*testcluster.World
	hosts []*host
	data  string
}

// A host has an agent and a copy of the example.
type host struct {
	*testcluster.Node
	w       *testcluster.World
	dir     string
	env     []string
	servers map[service]server
}

// A server is the process group of a service. It is killed when its stdin closes, which also
// happens if the test process dies.
type server struct {
	shell *exec.Cmd
	input io.Closer
}

func (s server) kill() {
	s.input.Close()
	s.shell.Wait()
}

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func requirePrograms(t testing.TB, programs ...string) {
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			testenv.Unavailable(t, program, program+" is missing: see .ci/install.sh")
		}
	}
}

// startSite starts three hosts that run both services, with env added to the applications'
// environment.
func startSite(w *testcluster.World, env ...string) *site {
	return startHosts(w, 3, env)
}

func startHosts(w *testcluster.World, count int, env []string) *site {
	requirePrograms(w.TB, "redis-server", "gunicorn", "pm2")
	s := &site{World: w, data: w.TempDir()}
	var seeds []string
	for i := range count {
		node := w.Start(testcluster.Spec{Name: fmt.Sprint("web", i), Redis: true, Join: seeds, Env: []string{"PEER_DNS_ADDR=" + dnsAddr}})
		seeds = append(seeds, node.Addr())
		h := &host{Node: node, w: w, dir: testenv.ShortDir(w.TB), env: env, servers: map[service]server{}}
		h.install(s.data)
		for _, svc := range services {
			h.start(svc)
		}
		s.hosts = append(s.hosts, h)
	}
	s.awaitHealthy()
	return s
}

func (h *host) install(data string) {
	for from, to := range map[string]string{
		"cmd/peer/examples/web":   ".",
		"agent/api/python/peerhq": "peerhq",
		"agent/api/node":          "node_modules/@peerhq/client",
	} {
		must(h.w.TB, os.CopyFS(filepath.Join(h.dir, to), os.DirFS("../../"+from)))
	}
	must(h.w.TB, os.RemoveAll(filepath.Join(h.dir, "data"))) // may be left over from a manual run
	must(h.w.TB, os.Symlink(data, filepath.Join(h.dir, "data")))
	must(h.w.TB, os.Symlink(testenv.Binary(h.w.TB), filepath.Join(h.dir, "peer")))
	h.w.Cleanup(func() {
		for svc, server := range h.servers {
			server.kill()
			if h.w.Failed() {
				output, _ := os.ReadFile(filepath.Join(h.dir, svc.name+".out"))
				h.w.Logf("output of %s on %s:\n%s", svc.name, h.Name, output)
			}
		}
	})
}

// readmeLine returns the first line of the README in dir that begins with prefix. A line continues
// after "&&".
func readmeLine(t testing.TB, dir, prefix string) string {
	readme, err := os.ReadFile(filepath.Join(dir, "README.md"))
	must(t, err)
	line := regexp.MustCompile(`(?m)^` + prefix + `(.*&&\n)*.*`).Find(readme)
	if line == nil {
		t.Fatalf("no line of the README begins with %q", prefix)
	}
	return string(line)
}

func (h *host) shell(script string) *exec.Cmd {
	peer := h.Command()
	namespace := peer.Args[3] // NAME in "ip netns exec NAME"
	cmd := exec.Command("ip", "netns", "exec", namespace, "sh", "-c", script)
	cmd.Dir = h.dir
	cmd.Env = append(peer.Env, "PATH="+h.dir+":"+os.Getenv("PATH"), "no_proxy=*",
		"PM2_HOME="+filepath.Join(h.dir, ".pm2"), "PM2_DISABLE_VERSION_CHECK=true", "PM2_DISCRETE_MODE=true")
	cmd.Env = append(cmd.Env, h.env...)
	return cmd
}

// run runs a line of the README and returns its output.
func (h *host) run(prefix string) string {
	line := readmeLine(h.w.TB, h.dir, prefix)
	output, err := h.shell(line).CombinedOutput()
	if err != nil {
		h.w.Fatalf("the README's command %s failed: %v\n%s", line, err, output)
	}
	return string(output)
}

// start runs svc without a PID namespace. Otherwise the agent would assume that svc runs in a
// container, and would not release a killed worker's locks immediately.
func (h *host) start(svc service) { h.spawn(svc, readmeLine(h.w.TB, h.dir, svc.start)) }

// spawn runs command as the server of svc.
func (h *host) spawn(svc service, command string) {
	cmd := h.shell(fmt.Sprintf("%s >>%s.out 2>&1 & read _; kill -KILL -$$", command, svc.name))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input, err := cmd.StdinPipe()
	must(h.w.TB, err)
	must(h.w.TB, cmd.Start())
	h.servers[svc] = server{cmd, input}
}

// signal sends sig to the process whose ID is in pidFile.
func (h *host) signal(pidFile string, sig syscall.Signal) error {
	text, err := os.ReadFile(filepath.Join(h.dir, pidFile))
	if err != nil {
		return err
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return err
	}
	return syscall.Kill(pid, sig)
}

// await is like Eventually, but sleeps between attempts to leave CPU time for the servers.
func (s *site) await(description string, condition func() error) {
	s.Helper()
	s.Eventually(2*time.Minute, description, func() error {
		s.Sleep(100 * time.Millisecond)
		return condition()
	})
}

// awaitInstances waits until every agent has that many instances of svc in rotation.
func (s *site) awaitInstances(svc service, want int) {
	for _, h := range s.hosts {
		s.await(fmt.Sprintf("%s sees %d instances of %s", h.Name, want, svc.name), func() error {
			found, err := h.Client().Service(s.Context(), svc.name, api.ServicesQuery{Eligible: true})
			if err == nil && len(found.Instances) != want {
				return fmt.Errorf("got %v", found.Instances)
			}
			return err
		})
	}
}

// awaitHealthy waits until all instances are in rotation, and each worker leads or waits to lead.
func (s *site) awaitHealthy() {
	for _, svc := range services {
		s.awaitInstances(svc, len(s.hosts))
		s.await("all workers of "+svc.name+" campaign", func() error {
			lock, err := s.hosts[0].Client().Lock(s.Context(), svc.name+"/leader")
			if err == nil && len(lock.Waiters) != workersPerHost*len(s.hosts)-1 {
				return fmt.Errorf("got %+v", lock)
			}
			return err
		})
		s.awaitLeader(svc)
	}
}

// hostOf returns the host of a worker.
func (s *site) hostOf(svc service, pid int) *host {
	group, err := syscall.Getpgid(pid)
	must(s.TB, err)
	for _, h := range s.hosts {
		if h.servers[svc].shell.Process.Pid == group {
			return h
		}
	}
	s.Fatalf("process %d is not a worker of %s", pid, svc.name)
	return nil
}
