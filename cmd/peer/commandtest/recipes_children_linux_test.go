package commandtest

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// plainRecipe returns the manual's first line, which has no flags for the stop.
func plainRecipe(t *testing.T) recipe {
	return findRecipe(t, indentedBlock(t, "leaders", "peer elect"), "elect")
}

// handOverDuringJob hands the election over from host a, whose job logs "started", to host c. Once
// the program is stopping, it creates the file log.path+".end", on which the job must log "finished".
func (f *fleet) handOverDuringJob(t *testing.T, r recipe, log lineLog, stopping func() bool) {
	locks := lockClient(t, f.redis)
	f.within(time.Minute, time.Now(), "the job has started", fileEquals(t, log.path, "started\n"))
	f.release(fmt.Sprintf("echo standby >>%s; %s", log.path, goodRelease), "c")
	f.run(r, "c")
	testenv.Eventually(t, "c is a standby", func() bool { return len(inspect(t, locks, r.name()).Waiters) == 1 })
	handover := peerLock(t, f.redis)
	handover.Args = []string{"peer", "handover", r.name()}
	handover.start()
	testenv.Eventually(t, "the program has begun to stop", stopping)
	touch(t, log.path+".end")
	testenv.Eventually(t, "c leads", fileMentions(log.path, "standby"))
	if got := strings.Join(log.lines(), " "); got != "started finished standby" {
		t.Errorf("the log is %q, want \"started finished standby\"", got)
	}
}

func fileMentions(path, text string) func() bool {
	return func() bool {
		content, _ := os.ReadFile(path)
		return strings.Contains(string(content), text)
	}
}

const celeryApp = `import os, time, celery
app = celery.Celery("app", broker=%q)
@app.task(name="job")
def job(log):
    print("started", file=open(log, "a"), flush=True)
    while not os.path.exists(log + ".end"):
        time.sleep(0.05)
    print("finished", file=open(log, "a"), flush=True)
`

func TestCeleryFinishesItsTaskThroughAHandover(t *testing.T) {
	f := newFleet(t)
	const python = "/usr/bin/python3" // other interpreters do not see Debian's packages
	if exec.Command(python, "-c", "import celery, redis").Run() != nil {
		testenv.Unavailable(t, "celery", "install python3-celery and python3-redis")
	}
	log := newLineLog(t)
	putFile(t, f.dir, "app.py", fmt.Sprintf(celeryApp, "redis://"+f.redis.Addr()+"/1"))
	enqueue := exec.Command(python, "-c", "import app, sys; app.job.delay(sys.argv[1])", log.path)
	enqueue.Dir = f.dir
	if out, err := enqueue.CombinedOutput(); err != nil {
		t.Fatalf("enqueue a task: %v: %s", err, out)
	}
	r := plainRecipe(t)
	f.release(fmt.Sprintf("cd %s && exec %s -u -m celery -A app worker -c 1 >celery.log 2>&1", f.dir, python), "a")
	f.run(r, "a")
	f.handOverDuringJob(t, r, log, fileMentions(filepath.Join(f.dir, "celery.log"), "Warm shutdown"))
}

const nginxProxy = `daemon off; pid nginx.pid; error_log nginx.log notice;
events {}
http {
	access_log off;
	client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
	server { listen %s; location / { proxy_pass %s; } }
}
`

func TestNginxFinishesItsRequestThroughAHandover(t *testing.T) {
	f := newFleet(t)
	nginx := requireTool(t, "nginx")
	log := newLineLog(t)
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = os.WriteFile(log.path, []byte("started\n"), 0o600)
		testenv.Poll(time.Minute, 20*time.Millisecond, func() bool {
			_, err := os.Stat(log.path + ".end")
			return err == nil
		})
		_ = os.WriteFile(log.path, []byte("started\nfinished\n"), 0o600)
		fmt.Fprint(w, "the response")
	}))
	defer backend.Close()
	addr := freeAddr()
	prefix := t.TempDir()
	config := putFile(t, prefix, "nginx.conf", fmt.Sprintf(nginxProxy, addr, backend.URL))
	nginxLog := filepath.Join(prefix, "nginx.log")
	r := findRecipe(t, indentedBlock(t, "leaders", "nginx"), "--stop-signal")
	f.release(fmt.Sprintf("exec %s -p %s -e %s -c %s", nginx, prefix, nginxLog, config), "a")
	f.run(r, "a")
	testenv.Eventually(t, "nginx runs", fileMentions(nginxLog, "start worker process"))

	response := make(chan string, 1)
	go func() {
		res, err := http.Get("http://" + addr)
		if err != nil {
			response <- err.Error()
			return
		}
		defer res.Body.Close()
		body, _ := io.ReadAll(res.Body)
		response <- string(body)
	}()
	f.handOverDuringJob(t, r, log, fileMentions(nginxLog, "gracefully shutting down"))
	if got := <-response; got != "the response" {
		t.Errorf("the client got %q, want the backend's response", got)
	}
}

// A second SIGTERM kills this worker, because its handler runs only once.
const npmWorker = `const fs = require("node:fs");
const log = process.argv[2];
setInterval(() => {
  if (!fs.existsSync(log + ".end")) return;
  fs.appendFileSync(log, "finished\n");
  process.exit();
}, 50);
process.once("SIGTERM", () => setTimeout(() => fs.writeFileSync(log + ".term", "stopping"), 500));
fs.appendFileSync(log, "started\n");
`

// npm passes SIGTERM to its shell. bash has replaced itself with the worker by then, but dash has not.
func TestNpmStartFinishesItsJobThroughAHandover(t *testing.T) {
	t.Parallel()
	for _, shell := range []string{"bash", "dash"} {
		t.Run(shell, func(t *testing.T) {
			f := newFleet(t)
			log := newLineLog(t)
			putFile(t, f.dir, "worker.js", npmWorker)
			putFile(t, f.dir, "package.json", fmt.Sprintf(`{"scripts": {"start": "node worker.js %s"}}`, log.path))
			putFile(t, f.dir, ".npmrc", "update-notifier=false\nscript-shell="+requireTool(t, shell))
			r := plainRecipe(t)
			f.release(fmt.Sprintf("cd %s && exec %s start", f.dir, requireTool(t, "npm")), "a")
			f.run(r, "a")
			f.handOverDuringJob(t, r, log, fileMentions(log.path+".term", "stopping"))
		})
	}
}
