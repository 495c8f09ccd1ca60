package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// namespaceOf returns the name of n's network namespace, from "ip netns exec NAME".
func namespaceOf(n *Node) string { return n.Command().Args[3] }

// An exampleCopy is one host's copy of a directory in cmd/peer/examples. The copy is on the PATH
// and contains the peer binary.
type exampleCopy struct {
	w     *World
	shell io.Writer
	dir   string
}

func copyExampleTo(w *World, n *Node, name string) exampleCopy {
	dir := testenv.ShortDir(w.TB)
	syscall.ForkLock.RLock() // a file that a forked process has open for writing cannot be run
	err := errors.Join(
		os.CopyFS(dir, os.DirFS("../../cmd/peer/examples/"+name)),
		os.WriteFile(filepath.Join(dir, "systemctl"), []byte("#!/bin/sh\ncurl -fsS http://"+restartAddr+"/\n"), 0o700),
	)
	syscall.ForkLock.RUnlock()
	noError(w, errors.Join(err, os.Symlink(testenv.Binary(w.TB), filepath.Join(dir, "peer"))))
	return exampleCopy{w, startShell(w, n, dir), dir}
}

// run starts the line of the README that begins with prefix.
func (e exampleCopy) run(prefix string) {
	line := findRecipe(e.w, filepath.Join(e.dir, "README.md"), `(?m)^`+prefix+`.*`)
	typeLine(e.w, e.shell, "{ "+line+"\n} </dev/null &")
}

// findRecipe returns the first match of pattern in a page of the documentation.
func findRecipe(w *World, path, pattern string) string {
	page, err := os.ReadFile(path)
	noError(w, err)
	recipe := regexp.MustCompile(pattern).Find(page)
	if recipe == nil {
		w.Fatalf("nothing in %s matches %q", path, pattern)
	}
	return string(recipe)
}

// typeLine sends a command to a shell, without waiting for it to run.
func typeLine(w *World, shell io.Writer, line string) {
	_, err := io.WriteString(shell, line+"\n")
	noError(w, err)
}

// startShell starts a shell on n in dir, and returns its input. A PID namespace ensures that its
// children, including daemons, exit with the test.
func startShell(w *World, n *Node, dir string) io.Writer {
	var output bytes.Buffer
	shell := exec.Command("ip", "netns", "exec", namespaceOf(n), "unshare", "--pid", "--fork", "--mount-proc", "sh")
	shell.Dir = dir
	shell.Env = append(n.Command().Env, "PATH="+dir+":"+os.Getenv("PATH"), "no_proxy=*")
	shell.Stdout = &output
	shell.Stderr = &output
	input, err := shell.StdinPipe()
	noError(w, errors.Join(err, shell.Start()))
	w.Cleanup(func() {
		input.Close()
		if err := shell.Wait(); w.Failed() {
			w.Logf("on %s: %v\n%.3000s", n.Name, err, &output)
		}
	})
	return input
}

// restartAddr is where the stand-in for systemctl asks a webApp to restart.
const restartAddr = "127.0.0.1:8079"

// Requests with these bodies fail on every instance.
const (
	abortBody = "abort" // the connection is closed without a response
	errorBody = "error" // the response has status 500
)

// A webApp is the instance of web on one host. It answers with the host's name and the request's body.
type webApp struct {
	w           *World
	node        *Node
	namespace   string
	server      atomic.Pointer[http.Server]
	connections atomic.Int32
	restarted   chan struct{}

	frozen  atomic.Bool  // new requests get no response
	failing atomic.Bool  // new requests get status 500 at once
	aborted atomic.Int32 // requests with the body abortBody
}

func startWebApp(w *World, n *Node) *webApp {
	a := &webApp{w: w, node: n, namespace: namespaceOf(n), restarted: make(chan struct{}, 4)}
	a.listen()
	a.serve(restartAddr, &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		a.crash()
		time.Sleep(2 * time.Second)
		a.listen()
		a.restarted <- struct{}{}
	})})
	a.register()
	copyExampleTo(w, n, "rolling-restart").run("peer watch")
	return a
}

// register registers the instance with the command that the proxy examples recommend.
func (a *webApp) register(flags ...string) {
	command := findRecipe(a.w, "../../cmd/peer/examples/nginx/README.md", `services register web .*`)
	args := append(strings.Fields(command), flags...)
	if _, stderr, code := a.node.Run(args...); code != 0 {
		a.w.Fatal(stderr)
	}
}

func (a *webApp) serve(addr string, server *http.Server) {
	listener, err := testenv.Inside(a.namespace, func() (net.Listener, error) { return net.Listen("tcp", addr) })
	if err != nil {
		a.w.Error(err)
		return
	}
	a.w.Cleanup(func() { server.Close() })
	go server.Serve(listener)
}

func (a *webApp) listen() {
	server := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			switch {
			case a.frozen.Load():
				<-r.Context().Done()
				panic(http.ErrAbortHandler)
			case string(body) == abortBody:
				a.aborted.Add(1)
				panic(http.ErrAbortHandler)
			case a.failing.Load(), string(body) == errorBody:
				w.WriteHeader(http.StatusInternalServerError)
				return
			}
			responseTime, _ := time.ParseDuration(r.URL.Query().Get("sleep")) // zero for a health check
			time.Sleep(responseTime)
			fmt.Fprintf(w, "%s %s", a.node.Name, body)
		}),
		ConnState: func(_ net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				a.connections.Add(1)
			case http.StateClosed:
				a.connections.Add(-1)
			}
		},
	}
	a.server.Store(server)
	a.serve(":8080", server)
}

// crash closes all sockets, as the kernel does for a killed process. It returns the number of open
// connections, plus one per proxy for connections not yet accepted.
func (a *webApp) crash() int {
	const proxies = 4
	defer a.server.Load().Close()
	return int(a.connections.Load()) + proxies
}
