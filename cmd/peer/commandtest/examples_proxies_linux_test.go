package commandtest

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// HAProxy 3.3 and later refuse two proxies with one name, which the installed version may accept.
func TestExampleHAProxyHasNoDuplicateNames(t *testing.T) {
	cfg, err := os.ReadFile("../examples/haproxy/haproxy.cfg")
	if err != nil {
		t.Fatal(err)
	}
	sections := regexp.MustCompile(`(?m)^(?:frontend|backend|listen) +(\S+)`).FindAllStringSubmatch(string(cfg), -1)
	names := map[string]bool{}
	for _, section := range sections {
		names[section[1]] = true
	}
	if len(sections) == 0 || len(names) != len(sections) {
		t.Errorf("haproxy.cfg has the sections %q, want a different name for each", sections)
	}
}

// startNginxExample runs the example in front of server, which must respond to GET / with "a". Other
// users cannot enter the example's directory. It returns nginx's address.
func startNginxExample(t *testing.T, server *httptest.Server) string {
	nginx := requireTool(t, "nginx")
	requireTool(t, "jq")
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	addr := freeAddr()
	conf := copyExample(t, dir, "nginx/nginx.conf", "127.0.0.1:8000", addr)
	reload := exec.Command(copyExample(t, dir, "nginx/reload-nginx"), filepath.Join(dir, "web.conf"))
	reload.Env = append(os.Environ(), "NGINX_COMMAND=true", "PEER_WATCH_SERVICE=web")
	port := server.Listener.Addr().(*net.TCPAddr).Port
	reload.Stdin = strings.NewReader(fmt.Sprintf(`{"instances":[{"addr":"127.0.0.1","port":%d,"weight":1}]}`, port))
	if out, err := reload.CombinedOutput(); err != nil {
		t.Fatalf("reload-nginx: %v\n%s", err, out)
	}
	startTool(t, nginx, "-p", dir, "-c", conf, "-g", "daemon off;")
	awaitBackends(t, addr, "a")
	return addr
}

// By default, nginx 1.29.7 and later keep idle connections for a minute. Each of them would hang a
// request if the server's host lost power.
func TestExampleNginxClosesIdleConnections(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	var open atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "a") }))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			open.Add(1)
		case http.StateClosed:
			open.Add(-1)
		}
	}
	server.Start()
	t.Cleanup(server.Close)
	startNginxExample(t, server)
	testenv.Eventually(t, "nginx has closed its idle connections", func() bool { return open.Load() == 0 })
}

// If root starts nginx, its workers cannot use temporary files in the example's private directory.
func TestExampleNginxCarriesLargeBodiesFromAPrivateDirectory(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	const uploadSize, copies = 1 << 20, 20
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprint(w, "a"+strings.Repeat(string(body), copies))
	}))
	t.Cleanup(server.Close)
	addr := startNginxExample(t, server)
	upload := strings.Repeat("x", uploadSize)
	for name, body := range map[string]io.Reader{"plain": strings.NewReader(upload), "chunked": io.MultiReader(strings.NewReader(upload))} {
		resp, err := http.Post("http://"+addr, "text/plain", body)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // a slow client
		got, err := io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
		if want := int64(1 + copies*uploadSize); got != want {
			t.Errorf("%s upload: got %s with %d bytes, %v; want %d bytes", name, resp.Status, got, err, want)
		}
	}
}

// loadStreamModule returns the directive that enables stream blocks, if this nginx needs one.
func loadStreamModule(nginx string) string {
	build, _ := exec.Command(nginx, "-V").CombinedOutput()
	modules := regexp.MustCompile(`--modules-path=(\S+).*--with-stream=dynamic`).FindSubmatch(build)
	if modules == nil {
		return ""
	}
	return fmt.Sprintf("load_module %s/ngx_stream_module.so; ", modules[1])
}

// A stream block rejects keepalive_timeout, which an upstream for HTTP needs.
func TestReloadNginxScriptFeedsAStreamBlock(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	nginx := requireTool(t, "nginx")
	requireTool(t, "jq")
	dir := t.TempDir()
	script := copyExample(t, dir, "nginx/reload-nginx")
	addr := freeAddr()
	config := "pid nginx.pid; error_log stderr; events {} stream { include db.conf; server { listen " + addr + "; proxy_pass db; } }"
	config = loadStreamModule(nginx) + config
	for name, text := range map[string]string{"nginx.conf": config, "db.conf": "upstream db { server 127.0.0.1:9 down; }"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	args := []string{"-e", "stderr", "-p", dir, "-c", "nginx.conf"}
	startTool(t, nginx, append(args, "-g", "daemon off;")...)
	awaitNumber(t, filepath.Join(dir, "nginx.pid"))

	for _, name := range []string{"a", "b"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Connection", "close")
			fmt.Fprint(w, name)
		}))
		t.Cleanup(server.Close)
		reload := exec.Command(script, filepath.Join(dir, "db.conf"))
		reload.Env = append(os.Environ(), "NGINX_COMMAND="+nginx+" "+strings.Join(args, " "), "PEER_WATCH_SERVICE=db")
		port := server.Listener.Addr().(*net.TCPAddr).Port
		reload.Stdin = strings.NewReader(fmt.Sprintf(`{"instances":[{"addr":"127.0.0.1","port":%d,"weight":1}]}`, port))
		if out, err := reload.CombinedOutput(); err != nil || strings.Contains(string(out), "emerg") {
			t.Fatalf("reload-nginx for the server %s: %v\n%s", name, err, out)
		}
		awaitBackends(t, addr, name)
	}
}

// nginx rejects the keepalive_timeout in a stream upstream. The script must disable that line if it
// is writing that upstream, and keep the line in any other.
func TestReloadNginxScriptEditsOnlyTheRejectedUpstream(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	nginx := requireTool(t, "nginx")
	requireTool(t, "jq")
	for _, tt := range []struct {
		name         string
		stream, file string // the files that the stream block includes, and the script's argument
		container    bool   // nginx reports paths that do not exist for the script
		wantDisabled bool
	}{
		{name: "another file", stream: "db.conf", file: "web.conf"},
		{name: "the end of the rejected name", stream: "tcp-web.conf", file: "web.conf"},
		{name: "the same name in another directory", stream: "tcp/web.conf", file: "web.conf"},
		{name: "another file in a container", stream: "tcp-web.conf", file: "web.conf", container: true},
		{name: "the rejected file", stream: "tcp/db.conf", file: "tcp/db.conf", wantDisabled: true},
		{name: "the rejected file through a link", stream: "tcp/db.conf", file: "link/db.conf", wantDisabled: true},
		{name: "the rejected file in a container", stream: "db.conf", file: "db.conf", container: true, wantDisabled: true},
		{name: "the first of two rejected files", stream: "db.conf mail.conf", file: "db.conf", wantDisabled: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			if err := errors.Join(os.Mkdir(filepath.Join(dir, "tcp"), 0o700), os.Symlink("tcp", filepath.Join(dir, "link"))); err != nil {
				t.Fatal(err)
			}
			var includes strings.Builder
			for name := range strings.FieldsSeq(tt.stream) {
				putFile(t, dir, name, "upstream "+name+" { keepalive_timeout 50ms; server 127.0.0.1:9; }")
				includes.WriteString("include " + name + "; ")
			}
			putFile(t, dir, "nginx.conf", loadStreamModule(nginx)+"pid nginx.pid; error_log stderr; events {} stream { "+includes.String()+"}")
			command := fmt.Sprintf(`%s -e stderr -p "$PWD" -c nginx.conf "$@"`, nginx)
			if tt.container {
				command = `out=$(` + command + ` 2>&1); status=$?; echo "$out" | sed "s|$PWD|$PWD/container|" >&2; exit $status`
			}
			putFile(t, dir, "nginx.sh", command)

			reload := exec.Command(copyExample(t, dir, "nginx/reload-nginx"), tt.file)
			reload.Dir = dir
			reload.Env = append(os.Environ(), "NGINX_COMMAND=sh nginx.sh", "PEER_WATCH_SERVICE=db")
			reload.Stdin = strings.NewReader(`{"instances":[{"addr":"127.0.0.1","port":81,"weight":1}]}`)
			out, _ := reload.CombinedOutput() // fails in every case, because nginx is not running
			written, err := os.ReadFile(filepath.Join(dir, tt.file))
			if err != nil {
				t.Fatalf("%v; reload-nginx said %s", err, out)
			}
			if got := strings.Contains(string(written), "# keepalive_timeout"); got != tt.wantDisabled {
				t.Errorf("keepalive_timeout is disabled = %t, want %t, in\n%s\nreload-nginx said %s", got, tt.wantDisabled, written, out)
			}
		})
	}
}
