package testcluster

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/testcluster/slow"
	"github.com/peerhq/peer/testcluster/testenv"
)

// The example for Kubernetes, with its own command line, environment, user, mounts, probes
// and hook. ephemeral_test.go asserts the durations, in virtual time.
func TestKubernetesExample(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	base := render(t, "../cmd/peer/examples/kubernetes")
	service := base["Service"]
	template := base["Deployment"].Spec.Template
	c := template.Spec.Containers[0]
	if s := service.Spec; s.ClusterIP != "None" || !s.PublishNotReadyAddresses || fmt.Sprint(s.Selector) != fmt.Sprint(template.Metadata.Labels) {
		t.Fatalf("the Service does not list all pods: %+v", s)
	}
	if template.Spec.SecurityContext.RunAsUser == 0 || !c.SecurityContext.ReadOnlyRootFilesystem {
		t.Fatalf("the container runs as root, or can write to its root: %+v", template.Spec)
	}
	Namespaces(t, func(w *World) {
		k := &kubelet{
			t: t, ns: w.env.(*namespaces), spec: template.Spec,
			image: buildImage(t, "../cmd/peer/packaging/Dockerfile"), secret: must(exec.Command(testenv.Binary(t), "keygen").Output())(t),
		}
		k.serveDNS(service)
		await := func(what string, cond func() error) time.Duration {
			t.Helper()
			return w.Eventually(time.Minute, what, func() error {
				err := cond()
				if err != nil {
					time.Sleep(200 * time.Millisecond) // each look starts processes
				}
				return err
			})
		}
		passes := func(p *pod, probe execAction) func() error {
			return func() error { _, err := p.exec(probe.Exec.Command...); return err }
		}
		sees := func(p *pod, want string) func() error {
			return func() error {
				out, err := p.exec("peer", "members", "-o", "template={{.name}}:{{.state}}{{if .draining}},draining{{end}}")
				if got := strings.Join(strings.Fields(out), " "); err == nil && got != want {
					return fmt.Errorf("%s sees %q, want %q", p.name, got, want)
				}
				return err
			}
		}

		// Each pod is started when the one before is ready.
		var old []*pod
		for i := range base["Deployment"].Spec.Replicas {
			p := k.create(fmt.Sprint("old", i))
			old = append(old, p)
			k.list(old...)
			await("live", passes(p, c.LivenessProbe))
			t.Logf("%s was ready after %v", p.name, await("ready", passes(p, c.ReadinessProbe)))
		}
		await("converged", sees(old[0], "old0:alive old1:alive old2:alive"))

		// All are replaced at once. DNS lags, and the old addresses are silent.
		for _, p := range old {
			check(t, run("ip -n "+k.ns.name+" link set "+p.veth+" down"))
			p.signal(os.Kill)
		}
		var pods []*pod
		for i := range old {
			pods = append(pods, k.create(fmt.Sprint("new", i)))
		}
		await("live", passes(pods[2], c.LivenessProbe))
		if passes(pods[2], c.ReadinessProbe)() == nil {
			t.Error("a pod is ready before it has found another")
		}
		k.list(pods...)
		right := time.Now()
		for _, p := range pods {
			await("converged", sees(p, "new0:alive new1:alive new2:alive"))
		}
		t.Logf("converged %v after DNS was right", time.Since(right))
		must(pods[0].exec("peer", "join", "dnssrv+_gossip._tcp."+service.Metadata.Name))(t) // as in the manual

		// The kubelet stops a container, and starts it again.
		last := pods[2]
		check(t, passes(last, c.Lifecycle.PreStop)())
		await("drained", sees(pods[0], "new0:alive new1:alive new2:alive,draining"))
		last.signal(syscall.SIGTERM)
		if !last.cmd.ProcessState.Success() {
			t.Errorf("the container ended with %v", last.cmd.ProcessState)
		}
		await("left", sees(pods[0], "new0:alive new1:alive new2:left,draining"))
		if passes(last, c.LivenessProbe)() == nil {
			t.Error("the liveness probe passes without an agent")
		}
		last.start(t)
		await("back in rotation", sees(pods[0], "new0:alive new1:alive new2:alive"))
		await("the status is ok", func() error { _, err := last.exec("peer", "status"); return err })
	})
}
