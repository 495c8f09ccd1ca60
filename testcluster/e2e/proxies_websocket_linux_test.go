package e2e

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/websocket"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/testcluster"
)

// An idle WebSocket outlasts the timeout for ordinary requests, but only with the lines of the
// example's README. The test shortens that timeout to one second.
func TestProxiesCarryIdleWebSockets(t *testing.T) {
	slow.Full(t)
	for _, tt := range []struct{ name, file, shorten, addAfter string }{
		{"nginx", "nginx.conf", "/^http {/a proxy_read_timeout 1s;", "/listen /"},
		{"haproxy", "haproxy.cfg", "/timeout/s/30s/1s/", "/^defaults/"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if _, err := exec.LookPath(tt.name); err != nil {
				testenv.Unavailable(t, tt.name, "no "+tt.name+" on the PATH")
			}
			testcluster.Namespaces(t, func(w *World) {
				for _, withRecipe := range []bool{false, true} {
					n := w.Start(testcluster.Spec{Name: fmt.Sprint(tt.name, "-", withRecipe), Env: []string{"PEER_DNS_ADDR=127.0.0.1:8600"}})
					startEchoApp(w, n)
					example := copyExampleTo(w, n, tt.name)
					typeLine(w, example.shell, fmt.Sprintf("sed -i '%s' %s", tt.shorten, tt.file))
					if withRecipe {
						block := findRecipe(w, filepath.Join(example.dir, "README.md"), "```"+tt.name+"\n[^`]*")
						_, recipe, _ := strings.Cut(block, "\n")
						noError(w, os.WriteFile(filepath.Join(example.dir, "recipe"), []byte(recipe), 0o600))
						typeLine(w, example.shell, fmt.Sprintf("sed -i '%sr recipe' %s", tt.addAfter, tt.file))
					}
					if tt.name == "nginx" {
						example.run("NGINX_COMMAND=")
						typeLine(w, example.shell, "until [ -e web.conf ]; do sleep 0.1; done")
					}
					example.run(tt.name + " -")
					proxyOn(w, n).awaitAnswersOf(w, 1)

					err := echoAfterPause(w, n, 3*time.Second)
					if works := err == nil; works != withRecipe {
						w.Errorf("with the README's lines: %v; the WebSocket works: %v, want %[1]v; error: %[3]v", withRecipe, works, err)
					}
				}
			})
		})
	}
}

// startEchoApp registers an instance of web whose WebSocket at /ws returns what it receives. Like
// many servers, it refuses a WebSocket whose Origin names another host than the request does.
func startEchoApp(w *World, n *Node) {
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(rw http.ResponseWriter, _ *http.Request) { fmt.Fprint(rw, n.Name) })
	mux.Handle("/ws", websocket.Server{
		Handshake: func(_ *websocket.Config, r *http.Request) error {
			if r.Header.Get("Origin") != "http://"+r.Host {
				return errors.New("wrong origin")
			}
			return nil
		},
		Handler: func(conn *websocket.Conn) { _, _ = io.Copy(conn, conn) },
	})
	app := &webApp{w: w, node: n, namespace: namespaceOf(n)}
	app.serve(":8080", &http.Server{Handler: mux})
	registerWebWithRareProbes(w, n)
}

// echoAfterPause opens a WebSocket through the proxy on n, leaves it idle, and then exchanges a message.
func echoAfterPause(w *World, n *Node, pause time.Duration) error {
	config, err := websocket.NewConfig("ws://web.localhost:8000/ws", "http://web.localhost:8000")
	noError(w, err)
	conn, err := n.Dial(w.Context(), "tcp", "127.0.0.1:8000")
	noError(w, err)
	defer conn.Close()
	noError(w, conn.SetDeadline(time.Now().Add(time.Minute)))
	socket, err := websocket.NewClient(config, conn)
	if err != nil {
		return err
	}
	w.Sleep(pause)
	var reply string
	err = errors.Join(websocket.Message.Send(socket, "hello"), websocket.Message.Receive(socket, &reply))
	if err == nil && reply != "hello" {
		return fmt.Errorf("reply = %q, want hello", reply)
	}
	return err
}
