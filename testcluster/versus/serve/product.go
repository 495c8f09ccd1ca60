//go:build linux

package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// A product is a running agent with Consul's API and a DNS server.
type product struct {
	cmd               *exec.Cmd
	domain            string
	httpAddr, dnsAddr string
	instances         int // how many are registered
}

func startPeer(binary string) (*product, error) {
	p := &product{domain: "peer", httpAddr: "127.0.0.1:" + testenv.FreePort(), dnsAddr: "127.0.0.1:" + testenv.FreePort()}
	return p, p.start(binary, "agent", "--config", os.DevNull, "--bind", "127.0.0.1:0", "--http", "127.0.0.1:0", "--socket", "none",
		"--consul", p.httpAddr, "--dns", p.dnsAddr)
}

func startConsul(binary string) (*product, error) {
	httpPort, dnsPort := testenv.FreePort(), testenv.FreePort()
	p := &product{domain: "consul", httpAddr: "127.0.0.1:" + httpPort, dnsAddr: "127.0.0.1:" + dnsPort}
	return p, p.start(binary, "agent", "-dev", "-log-level", "err", "-hcl", "disable_update_check=true", "-http-port", httpPort, "-dns-port", dnsPort,
		"-grpc-port", "-1", "-server-port", testenv.FreePort(), "-serf-lan-port", testenv.FreePort(), "-serf-wan-port", "-1")
}

func (p *product) start(binary string, args ...string) error {
	p.cmd = exec.Command(binary, args...)
	p.cmd.Env = testenv.CleanEnv()
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := p.cmd.Start(); err != nil {
		return err
	}
	return p.await("/v1/catalog/nodes", `"Node"`, 1)
}

func (p *product) stop() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}

// call sends a request to Consul's API, and returns the response body.
func (p *product) call(method, path, body string) (string, error) {
	req, err := http.NewRequest(method, "http://"+p.httpAddr+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s %s: %s", p.domain, method, path, answer)
	}
	return string(answer), err
}

// await waits until the response from path contains text the given number of times.
func (p *product) await(path, text string, times int) error {
	for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		answer, err := p.call(http.MethodGet, path, "")
		found := strings.Count(answer, text)
		if err == nil && found == times {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("%s: %s has %s %d times, want %d; the last error: %v", p.domain, path, text, found, times, err)
		}
	}
}

// register adds instances of the service web, each with an address of its own, until there are n.
func (p *product) register(n int) error {
	for ; p.instances < n; p.instances++ {
		i := p.instances
		service := fmt.Sprintf(`{"ID":"w%d","Name":"web","Address":"10.1.%d.%d","Port":8080}`, i, i/250, i%250+1)
		if _, err := p.call(http.MethodPut, "/v1/agent/service/register", service); err != nil {
			return err
		}
	}
	return p.await("/v1/catalog/service/web", `"ServiceID"`, n)
}

// cpuTime returns the time for which the threads of the agent have run.
func (p *product) cpuTime() (total time.Duration) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.cmd.Process.Pid))
	for _, path := range threads {
		var onCPU time.Duration
		text, _ := os.ReadFile(path)
		_, _ = fmt.Sscan(string(text), &onCPU) // a thread that has exited counts as zero
		total += onCPU
	}
	return total
}
