package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"sync"

	"github.com/peerhq/peer/lockclient"
)

// The floor is the least that a lock through another process can cost: a minimal net/http server
// around lockclient, called by a plain http.Client. It has no access checks, metrics or renewals.

type floorLease struct {
	Lease string `json:"lease"`
	Fence uint64 `json:"fence"`
}

// serveFloor serves on the listener that startFloor has passed to this process.
func serveFloor() error {
	listener, err := net.FileListener(os.NewFile(3, "listener"))
	if err != nil {
		return err
	}
	locks, err := lockclient.Start(lockclient.Config{URL: os.Getenv("PEER_REDIS_URL")})
	if err != nil {
		return err
	}
	var held sync.Map
	handle("POST /acquire", func(ctx context.Context, _ floorLease) (floorLease, error) {
		lock, err := locks.Acquire(ctx, lockName)
		id := rand.Text()
		held.Store(id, lock)
		return floorLease{id, lock.Fence()}, err
	})
	handle("POST /release", func(ctx context.Context, l floorLease) (floorLease, error) {
		lock, _ := held.LoadAndDelete(l.Lease)
		return l, lock.(*lockclient.Lock).Release(ctx)
	})
	return http.Serve(listener, nil)
}

func handle(pattern string, f func(context.Context, floorLease) (floorLease, error)) {
	http.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		var lease floorLease
		err := json.NewDecoder(r.Body).Decode(&lease)
		if err == nil {
			lease, err = f(r.Context(), lease)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		_ = json.NewEncoder(w).Encode(lease)
	})
}

// A floor is the client of a floor server in a child process.
type floor struct {
	listener *net.UnixListener
	server   *exec.Cmd
	client   http.Client
}

func startFloor(socket string) (*floor, error) {
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		return nil, err
	}
	file, err := listener.File()
	if err != nil {
		return nil, err
	}
	defer file.Close()
	f := &floor{listener: listener, server: exec.Command(os.Args[0], "-serve-floor")}
	f.server.ExtraFiles = []*os.File{file}
	f.server.Stderr = os.Stderr
	f.client.Transport = &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) },
	}
	return f, f.server.Start()
}

func (f *floor) stop() {
	_ = f.server.Process.Kill()
	_ = f.server.Wait()
	f.listener.Close()
}

func (f *floor) acquireAndRelease() error {
	var lease floorLease
	if err := f.post("/acquire", &lease); err != nil {
		return err
	}
	return f.post("/release", &lease)
}

// post sends lease, and replaces it with the response.
func (f *floor) post(path string, lease *floorLease) error {
	body, _ := json.Marshal(lease) // cannot fail
	response, err := f.client.Post("http://floor"+path, "application/json", bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("POST %s: %s", path, body)
	}
	return json.Unmarshal(body, lease)
}
