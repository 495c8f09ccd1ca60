package commandtest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// cronAlerts runs the monitoring page's crontab line as cron does, with further flags, and returns what it mails and prints. Each
// directory of the crontab's PATH is moved below root, which is also the home directory.
func cronAlerts(t *testing.T, root, agentAddr, flags string) string {
	t.Helper()
	crontab := regexp.MustCompile(`(?m)^PATH=(.*)\n(?:\S+ ){5}(.*)$`).FindStringSubmatch(monitoringBlock(t, "PATH=", "alerts ", "alerts "+flags+" "))
	if crontab == nil || strings.Contains(crontab[2], "%") {
		t.Errorf("the crontab has %q, want a PATH and then a command without %%", crontab)
		return ""
	}
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", crontab[2])
	cmd.Env = []string{
		"PATH=" + root + strings.ReplaceAll(crontab[1], ":", ":"+root), "HOME=" + root, "PEER_CONFIG=" + os.DevNull, "PEER_HTTP_ADDR=" + agentAddr,
	}
	out, _ := cmd.CombinedOutput() // cron ignores the exit status
	return string(out)
}

// cronRoot returns a root for cronAlerts, whose mail prints the message.
func cronRoot(t *testing.T) string {
	root := t.TempDir()
	bin := filepath.Join(root, "usr/bin")
	script := `mkdir -p $0 && ln -s "$1" $0/peer && printf '#!/bin/sh\nexec /bin/cat\n' >$0/mail && chmod +x $0/mail`
	if out, err := exec.Command("sh", "-c", script, bin, testenv.Binary(t)).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return root
}

func TestHostsThatStartTheCronLineTogetherTellAFailureAndItsEndOnce(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	var agents []*agent.Agent
	var roots []string
	for _, host := range []string{"a", "b", "c"} {
		agents = append(agents, startAgent(t, host, func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() }))
		roots = append(roots, cronRoot(t))
	}
	expect := func(when, flags, pattern string) {
		t.Helper()
		mails := make([]string, len(agents))
		var hosts sync.WaitGroup
		for i, a := range agents {
			hosts.Go(func() { mails[i] = cronAlerts(t, roots[i], "unix://"+a.Socket(), flags) })
		}
		hosts.Wait()
		if got := strings.Join(mails, ""); !regexp.MustCompile("^" + pattern + "$").MatchString(got) {
			t.Fatalf("%s: the hosts mail %q, want %q", when, got, pattern)
		}
	}
	runJob := func(command string) {
		p := peerLock(t, r, "--at-least=1ms", "--expect=26h", "backup", "--", command)
		p.Args[1] = "job"
		p.run()
	}
	runJob("true")
	expect("while all is well", "", "")
	expect("for a test", "--test", `(NOTICE test: .*\n){3}`)
	runJob("false")
	wantPeer(t, agents[0], exit.Negative, "job/backup: the job backup has failed", "alerts")
	broken := peerLock(t, nil, "ops", "--", "sh", "-c", "exit 7").viaAgent("unix://" + agents[0].Socket())
	broken.Args[1] = "alerts"
	broken.Env = append(broken.Env, "XDG_STATE_HOME="+t.TempDir())
	wantExit(t, "with a broken mailer", broken.start(), 7, "")
	expect("after a failure", "", `PROBLEM job/backup: the job backup has failed.*; fix: .+\n`)
	expect("a minute later", "", "")
	runJob("true")
	expect("after a success", "", `RESOLVED job/backup: the job backup has succeeded.*\n`)
	wantPeer(t, agents[0], exit.OK, "", "alerts")
}

func TestCronLineTellsOnceThatTheAgentOrRedisIsMissing(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	for name, tt := range map[string]struct {
		fault func(*monitoredHost, *testredis.Server)
		want  string
	}{
		"agent down": {func(h *monitoredHost, _ *testredis.Server) { _ = h.Process.Kill(); h.code() }, "PROBLEM agent/a: .*connection refused"},
		"agent hung": {func(h *monitoredHost, _ *testredis.Server) { _ = h.Process.Signal(syscall.SIGSTOP) }, "PROBLEM agent/a: .*timed out"},
		"Redis down": {func(_ *monitoredHost, r *testredis.Server) { r.Kill() }, "PROBLEM redis/a: "},
		"Redis hung": {func(_ *monitoredHost, r *testredis.Server) { r.Pause() }, "PROBLEM redis/a: "},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := testredis.Start(t)
			root := cronRoot(t)
			socket := testenv.Socket(t)
			h := &monitoredHost{process: startTool(t, "peer", "agent", "--name=a", "--bind="+freeAddr(), "--http=none", "--socket="+socket, "--redis=redis://"+r.Addr())}
			addr := "unix://" + socket
			testenv.Eventually(t, "there are no problems", func() bool {
				code, _, _ := runInProcess(t, nil, "alerts", "--addr", addr)
				return code == 0
			})
			if mail := cronAlerts(t, root, addr, ""); mail != "" {
				t.Fatalf("cron mails %q while all is well, want nothing", mail)
			}
			tt.fault(h, r)
			if mail := cronAlerts(t, root, addr, "--after=1s"); !regexp.MustCompile("^" + tt.want + ".*\n$").MatchString(mail) {
				t.Errorf("cron mails %q, want one line with %q", mail, tt.want)
			}
			if mail := cronAlerts(t, root, addr, "--after=1s"); mail != "" {
				t.Errorf("cron then mails %q, want nothing", mail)
			}
		})
	}
}

func TestChatScriptKeepsTheMessageAsTextAndFailsIfItIsRefused(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	requireTool(t, "jq")
	requireTool(t, "curl")
	bodies := make(chan []byte, 4)
	chat := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- body
		switch r.URL.Path {
		case "/secret":
		case "/moved":
			http.Redirect(w, r, "/secret", http.StatusFound)
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer chat.Close()
	message := "PROBLEM job/\"$(id)\\n: <!channel> & 100%\nSTILL job/b\n"
	post := func(path string) error {
		settings := putFile(t, t.TempDir(), "chat.curl", `url = "`+chat.URL+path+"\"\nnoproxy = \"*\"\n")
		cmd := exec.CommandContext(t.Context(), "sh", "-c", monitoringBlock(t, "curl", "/etc/peer/chat.curl", settings))
		cmd.Stdin = strings.NewReader(message)
		return cmd.Run()
	}
	if err := post("/secret"); err != nil {
		t.Fatal(err)
	}
	var got struct{ Text string }
	const want = "PROBLEM job/\"$(id)\\n: &lt;!channel&gt; &amp; 100%\nSTILL job/b\n"
	if err := json.Unmarshal(<-bodies, &got); err != nil || got.Text != want {
		t.Errorf("the chat got %q, %v, want %q", got.Text, err, want)
	}
	line := "PROBLEM " + strings.Repeat("ü", 91) + "\n"
	message = strings.Repeat(line, 30)
	if err := post("/secret"); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(<-bodies, &got); err != nil || got.Text != strings.Repeat(line, 19)+"Lines left out: 11" {
		t.Errorf("the chat got %q, %v, want 19 of 30 lines of 100 characters, and the number of the others", got.Text, err)
	}
	for _, path := range []string{"/revoked", "/moved"} {
		if post(path) == nil {
			t.Errorf("the script succeeds although the chat at %s has not accepted the message", path)
		}
	}
}

func TestAlertsTestFailsIfTheCommandPrompts(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	cmd := exec.Command("peer", "alerts", "--test", "--addr", "unix://"+startAgent(t, "a", func(*agent.Config) {}).Socket(), "ops", "--", "sh", "-c", "read password </dev/tty")
	cmd.Env = peerLock(t, nil).Env
	openTerminal(t, cmd).expect("sh failed")
}

// The log of this many problems exceeds the size of an ordinary request.
func TestThousandProblemsAreToldOnce(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + testredis.StartAny(t).Addr() })
	client, err := api.NewClient("unix://" + a.Socket())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	log := jobapi.AlertLog{ID: "x"}
	for i := range 1000 {
		name := fmt.Sprint("shop-of-tenant-", i)
		log.Untold = append(log.Untold, jobapi.ToldAlert{Key: "service/" + name, Kind: api.SubjectService, Subject: name, Text: strings.Repeat("text ", 40), By: "a"})
	}
	err = client.Do(t.Context(), jobapi.AlertsLock("ops"), api.LockOptions{Wait: time.Minute, Role: api.RoleRecord}, func(ctx context.Context, fence uint64) error {
		return jobapi.For(client).UpdateAlertLog(ctx, "ops", jobapi.AlertLogUpdate{Fence: fence, Log: log})
	})
	if err != nil {
		t.Fatal(err)
	}
	root := cronRoot(t)
	for _, want := range []int{1000, 0} {
		if mail := cronAlerts(t, root, "unix://"+a.Socket(), "--after=0s"); strings.Count(mail, "PROBLEM service/") != want || strings.Contains(mail, "peer:") {
			t.Errorf("cron mails %d problems, want %d: %.300s", strings.Count(mail, "PROBLEM service/"), want, mail)
		}
	}
}
