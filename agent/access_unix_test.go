//go:build unix

package agent_test

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// A registration belongs to the user who made it, even after a restart.
func TestRegistrationBelongsToTheUserWhoMadeIt(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		testenv.Unavailable(t, "root", "other users cannot be played")
	}
	curl, err := exec.LookPath("curl")
	if err != nil {
		testenv.Unavailable(t, "curl", err.Error())
	}
	data := t.TempDir()
	socket := filepath.Join(testenv.ShortDir(t), "s")
	os.Chmod(filepath.Dir(socket), 0o755)
	edit := func(c *agent.Config) {
		c.DataDir = data
		c.HTTP.Socket = socket
		c.Services = []agent.ServiceConfig{{Name: "fixed", Port: 1}}
	}
	a := start(t, edit)
	// as sends a request through the socket as the user uid, and returns the status. A service is
	// registered as NAME or NAME/ID.
	as := func(uid uint32, method, name string) string {
		name, id, _ := strings.Cut(name, "/")
		cmd := exec.Command(curl, "-s", "-o", "/dev/null", "-w", "%{http_code}", "--unix-socket", socket,
			"-X", method, "-d", map[string]string{"PUT": `{"port":80,"id":"` + id + `"}`}[method], "http://peer/v1/services/"+name)
		cmd.Dir = "/"
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		return string(out)
	}
	const alice, bob = 61001, 61002
	if err := tcpClient(t, a).Register(t.Context(), "open", api.Registration{Port: 1}); err != nil {
		t.Fatal(err)
	}
	expect := func(what, got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("%s: got %s, want %s", what, got, want)
		}
	}
	expect("alice registers", as(alice, "PUT", "web"), "200")
	expect("alice changes", as(alice, "PUT", "web"), "200")
	if err := a.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	a = start(t, edit)
	expect("bob replaces", as(bob, "PUT", "web"), "403")
	expect("bob deregisters", as(bob, "DELETE", "web"), "403")
	expect("bob adds an instance to alice's service", as(bob, "PUT", "web/evil"), "403")
	expect("bob adds an instance to a configured service", as(bob, "PUT", "fixed/evil"), "403")
	expect("alice registers another one", as(alice, "PUT", "web/2"), "200")
	expect("alice registers with an id", as(alice, "PUT", "db/db-1"), "200")
	expect("bob uses alice's service name as an ID", as(bob, "PUT", "evil/db"), "403")
	expect("bob uses alice's instance ID as a service name", as(bob, "PUT", "db-1/x"), "409")
	expect("root uses alice's instance ID as a service name", as(0, "PUT", "db-1/x"), "409")
	expect("alice uses her instance ID as a service name", as(alice, "PUT", "db-1/x"), "200")
	expect("alice deregisters instance x", as(alice, "DELETE", "x"), "200")
	expect("bob registers alice's service name in another case", as(bob, "PUT", "Web"), "403")
	expect("bob registers a configured name in another case", as(bob, "PUT", "FIXED"), "403")
	expect("bob registers the id /", as(bob, "PUT", "odd//"), "200")
	expect("root deregisters the ID /", as(0, "DELETE", "%2F"), "200")
	expect("alice deregisters db by its service name", as(alice, "DELETE", "db"), "200")
	expect("root adds an instance to alice's service", as(0, "PUT", "web/3"), "200")
	expect("alice deregisters the instance that root added", as(alice, "DELETE", "3"), "200")
	expect("alice deregisters her second instance", as(alice, "DELETE", "2"), "200")
	if err := tcpClient(t, a).Register(t.Context(), "web", api.Registration{ID: "evil", Port: 1}); kindOf(err) != "403 not-allowed" {
		t.Errorf("anonymous Register in alice's service = %v, want 403 not-allowed", err)
	}
	if err := tcpClient(t, a).Deregister(t.Context(), "web"); err == nil || !strings.Contains(err.Error(), "cannot identify the user of a request over TCP") {
		t.Errorf("anonymous Deregister = %v, want an error that the user cannot be identified", err)
	}
	expect("bob deregisters a service without an owner", as(bob, "DELETE", "open"), "200")
	expect("root changes", as(0, "PUT", "web"), "200")
	expect("alice deregisters", as(alice, "DELETE", "web"), "200")

	// A service that was registered with the token belongs to an operator.
	if err := a.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("a token of at least sixteen bytes"), 0o600); err != nil {
		t.Fatal(err)
	}
	a = start(t, func(c *agent.Config) { edit(c); c.HTTP.TokenFile = token })
	c, err := api.NewClient(a.HTTPAddr(), api.WithToken("a token of at least sixteen bytes"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if err := c.Register(t.Context(), "own", api.Registration{Port: 1}); err != nil {
		t.Fatal(err)
	}
	expect("bob replaces a service registered with the token", as(bob, "PUT", "own"), "403")
}

// If a request is refused over TCP, the client retries on the Unix socket, where the agent can
// identify the user. The retry fails if the socket belongs to a different agent.
func TestRefusedTCPRequestIsRetriedOnTheSocket(t *testing.T) {
	t.Parallel()
	a := start(t, nil)
	b := start(t, func(c *agent.Config) { c.Name = "b" })
	if got := kindOf(client(t, a).Forget(t.Context(), "x")); got != "404 no-such-member" {
		t.Errorf("Forget over loopback = %s, want 404 no-such-member", got)
	}
	wrong, err := api.NewClient(a.HTTPAddr(), api.WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		if network == "unix" {
			return new(net.Dialer).DialContext(ctx, network, b.Socket())
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer wrong.Close()
	err = wrong.Forget(t.Context(), "x")
	if got := kindOf(err); got != "403 not-allowed" || !strings.Contains(err.(*api.Problem).Fix, a.Socket()) || !strings.Contains(err.(*api.Problem).Fix, "token") {
		t.Errorf("Forget by a client configured with another agent's socket = %v, want a 403 whose suggested fix names this agent's socket and the token", err)
	}
}

func TestValidateRejectsLongSocketPathAndUnknownGroup(t *testing.T) {
	t.Parallel()
	c := agent.DefaultConfig()
	c.HTTP.Socket = "/tmp/" + strings.Repeat("x", 103)
	limit := strconv.Itoa(len(syscall.RawSockaddrUnix{}.Path) - 1) // 107 on Linux, 103 on macOS
	if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "108 bytes") || !strings.Contains(err.Error(), limit) {
		t.Errorf("Validate = %v, want an error with the socket path's length and the limit", err)
	}
	c.HTTP.Socket = "none"
	c.Access.OperatorGroup = "no-such-group"
	if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "Config.Access.OperatorGroup") {
		t.Errorf("Validate = %v, want an error that names Config.Access.OperatorGroup", err)
	}
}

// The agent recreates its socket if a cleanup job deletes the socket or its directory.
func TestDeletedSocketIsRecreated(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	dir := filepath.Join(testenv.ShortDir(t), "run")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	a := start(t, func(c *agent.Config) { c.HTTP.Socket = filepath.Join(dir, "peer.sock") })
	for _, deleted := range []string{a.Socket(), dir} {
		if err := os.RemoveAll(deleted); err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, "the agent answers at its socket again", func() bool {
			_, err := operatorClient(t, a).Status(t.Context())
			return err == nil
		})
	}
}

// If a regular file is at the socket path, the agent fails to start and leaves the file untouched.
func TestStartFailsIfSocketPathIsARegularFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(testenv.ShortDir(t), "peer.sock")
	writeFile(t, path, "a file")
	a, err := agent.Start(agent.Config{Name: "a", Bind: "127.0.0.1:0", HTTP: agent.HTTPConfig{Addr: "127.0.0.1:0", Socket: path}})
	if err == nil {
		_ = a.Stop(t.Context())
	}
	if err == nil || !strings.Contains(err.Error(), "is not a socket: remove it") {
		t.Errorf("Start = %v, want an error that the path is not a socket", err)
	}
	if b, _ := os.ReadFile(path); string(b) != "a file" {
		t.Error("Start changed the file at the socket path, want it untouched")
	}
}

func TestOnlyTheOwnerAndOperatorsSeeThePathOfACheck(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		testenv.Unavailable(t, "root", "other users cannot be played")
	}
	curl, err := exec.LookPath("curl")
	if err != nil {
		testenv.Unavailable(t, "curl", err.Error())
	}
	socket := filepath.Join(testenv.ShortDir(t), "s")
	os.Chmod(filepath.Dir(socket), 0o755)
	start(t, func(c *agent.Config) { c.HTTP.Socket = socket })
	as := func(uid uint32, path string, args ...string) string {
		cmd := exec.Command(curl, append(args, "-s", "--unix-socket", socket, "http://peer"+path)...)
		cmd.Dir = "/"
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		return string(out)
	}
	const root, alice, bob = 0, 61001, 61002
	register := func(url string) string {
		return as(alice, "/v1/services/web", "-X", "PUT", "-d", `{"port":1,"check":{"http":"`+url+`"}}`)
	}
	register("http://127.0.0.1:1/ping/CANARY")
	// A blocking read may get a cached response.
	for _, path := range []string{"/v1/services", "/v1/services/web", "/v1/services/web?index=1&wait=1ms"} {
		for _, uid := range []uint32{alice, bob, root} {
			want := "127.0.0.1:1/ping/CANARY"
			if uid == bob {
				want = "127.0.0.1:1/(redacted)"
			}
			if got := as(uid, path); strings.Count(got, want) != 2 || strings.Count(got, "127.0.0.1:1/") != 2 {
				t.Errorf("GET %s as user %d = %s, want the target %s", path, uid, got, want)
			}
		}
	}
	for _, path := range []string{"/", "/page.json", "/v1/status", "/v1/members", "/v1/next?service=web&explain=true"} {
		if got := as(bob, path); strings.Contains(got, "CANARY") {
			t.Errorf("GET %s shows the path to another user: %s", path, got)
		}
	}
	if got := register("http://127.0.0.1:1/(redacted)"); !strings.Contains(got, "would lose the secret") {
		t.Errorf("registering the masked URL = %s, want a refusal", got)
	}
}
