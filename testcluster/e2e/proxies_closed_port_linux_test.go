package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/testcluster"
)

// An application crashes between two probes. No proxy tries to connect to it until it listens again.
// The test counts connection attempts in the kernel, because the proxies' retries would hide them.
func TestProxiesAvoidAClosedPort(t *testing.T) {
	slow.Full(t)
	testcluster.Namespaces(t, func(w *World) {
		s := startWebSite(w, "[ ! -e traefik.yaml ] || sed -i 's/# strictChecks/strictChecks/' traefik.yaml")
		registerWebWithRareProbes(w, s.victim.node)
		iptables := func(args string) string {
			out, err := exec.Command("ip", strings.Fields("netns exec "+s.victim.namespace+" iptables -w "+args)...).Output()
			noError(w, err)
			return string(out)
		}
		iptables("-I INPUT ! -i lo -p tcp --syn --dport 8080")
		attempts := func() string { return strings.Fields(iptables("-nvxL INPUT 1"))[0] }
		for _, p := range s.proxies {
			p.awaitAnswersOf(w, len(s.apps))
		}
		if attempts() == "0" {
			w.Fatal("test setup failed: the iptables rule counted no connections to the healthy application")
		}

		s.victim.crash()
		awaitWebHealth(w, s.victim.node, api.HealthWarning)
		// Sleep instead of polling, because failed requests would let nginx and agent/balance
		// detect the crash without the agent's help.
		w.Sleep(w.Limit(2 * time.Second))
		for _, p := range s.proxies {
			iptables("-Z INPUT")
			for range 30 {
				_, err := p.ask(http.MethodGet, "", 0)
				noError(w, err)
			}
			if n := attempts(); n != "0" {
				w.Errorf("%s tried the closed port %s times, want 0", p.name, n)
			}
		}

		s.victim.listen()
		for _, p := range s.proxies {
			p.awaitAnswersOf(w, len(s.apps))
		}
	})
}

// A server reloads by replacing its processes while its port stays open. Its health changes to
// warning only when the server really stops.
func TestServerReloadKeepsItsHealthPassing(t *testing.T) {
	slow.Full(t)
	// Both servers respond with the ID of the worker process.
	files := map[string]string{
		"nginx.conf": "pid pid; error_log stderr; events {} http { access_log off; server { listen 8080; return 200 $pid; } " +
			"client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; scgi_temp_path temp; uwsgi_temp_path temp; }",
		"app.py": "import os\ndef application(_, start):\n    start('200 OK', [])\n    return [b'%d' % os.getpid()]\n",
	}
	const hangUp = "kill -HUP $(cat pid)"
	const upgrade = "kill -USR2 $(cat pid); until [ -s pid.oldbin ] && [ -s pid ]; do sleep 0.1; done; kill -QUIT $(cat pid.oldbin)"
	for _, tt := range []struct {
		program, args string
		reloads       []string
	}{
		{"nginx", "-p $PWD -c nginx.conf", []string{hangUp, hangUp, upgrade}},
		{"gunicorn", "--daemon --pid pid --bind :8080 app", []string{hangUp, hangUp}},
	} {
		t.Run(tt.program, func(t *testing.T) {
			path, err := exec.LookPath(tt.program)
			if err != nil {
				testenv.Unavailable(t, tt.program, "no "+tt.program+" on the PATH")
			}
			testcluster.Namespaces(t, func(w *World) {
				n := w.Start(testcluster.Spec{Name: "reloaded"})
				bystander := w.Start(testcluster.Spec{Name: "bystander", Join: []string{n.Addr()}})
				app := &webApp{w: w, node: bystander, namespace: namespaceOf(bystander)}
				app.listen()
				registerWebWithRareProbes(w, bystander)

				dir := testenv.ShortDir(w.TB)
				for name, text := range files {
					noError(w, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
				}
				shell := startShell(w, n, dir)
				typeLine(w, shell, path+" "+tt.args)
				w.Eventually(time.Minute, "the server responds", func() error {
					_, err := workerOf(n)
					return err
				})
				registerWebWithRareProbes(w, n)
				passing := func() error { return checkWebHealth(w, n, api.HealthPassing) }
				for _, reload := range tt.reloads {
					old, err := workerOf(n)
					noError(w, err)
					typeLine(w, shell, reload)
					w.Eventually(time.Minute, "a new worker responds", func() error {
						noError(w, passing())
						worker, err := workerOf(n)
						if worker == old {
							return fmt.Errorf("worker %s still responds", old)
						}
						return err
					})
					w.Never(time.Second, "a warning after "+reload, passing)
				}

				typeLine(w, shell, "kill $(cat pid)")
				awaitWebHealth(w, n, api.HealthWarning)
				noError(w, checkWebHealth(w, bystander, api.HealthPassing))
			})
		})
	}
}

func workerOf(n *Node) (string, error) {
	client := http.Client{Transport: &http.Transport{DialContext: n.Dial, DisableKeepAlives: true}, Timeout: time.Minute}
	resp, err := client.Get("http://127.0.0.1:8080/")
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	pid, err := io.ReadAll(resp.Body)
	return string(pid), err
}

// registerWebWithRareProbes waits for the first probe to pass. The next one is an hour away, so only
// the port watch can change the instance's health.
func registerWebWithRareProbes(w *World, n *Node) {
	args := []string{"services", "register", "web", "--port", "8080", "--check", "http://127.0.0.1:8080/", "--interval", "1h"}
	if _, stderr, code := n.Run(args...); code != 0 {
		w.Fatal(stderr)
	}
	awaitWebHealth(w, n, api.HealthPassing)
}

func awaitWebHealth(w *World, n *Node, want api.ServiceHealth) {
	w.Helper()
	w.Eventually(time.Minute, "web is "+string(want)+" on "+n.Name, func() error { return checkWebHealth(w, n, want) })
}

// checkWebHealth returns an error unless n's own instance of web has the health want.
func checkWebHealth(w *World, n *Node, want api.ServiceHealth) error {
	web, err := n.Client().Service(w.Context(), "web", api.ServicesQuery{})
	if err != nil {
		return err
	}
	for _, instance := range web.Instances {
		if instance.Node == n.Name && instance.Health == want {
			return nil
		}
	}
	return fmt.Errorf("want %s on %s, got %+v", want, n.Name, web.Instances)
}
