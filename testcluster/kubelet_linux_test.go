package testcluster

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/miekg/dns"

	"github.com/peerhq/peer/testcluster/testenv"
)

// This file imitates as much of a kubelet and of a cluster's DNS as the example needs.

type labels map[string]string

// execAction is a probe or a hook.
type execAction struct{ Exec struct{ Command []string } }

// manifest is a Service or a Deployment.
type manifest struct {
	Kind     string
	Metadata struct{ Name string }
	Spec     struct {
		ClusterIP                string
		PublishNotReadyAddresses bool
		Selector                 map[string]any
		Ports                    []struct {
			Name string
			Port uint16
		}

		Replicas int
		Template struct {
			Metadata struct{ Labels labels }
			Spec     podSpec
		}
	}
}

type podSpec struct {
	SecurityContext struct{ RunAsUser, RunAsGroup, FSGroup int }
	Containers      []struct {
		Args []string
		Env  []struct {
			Name, Value string
			ValueFrom   struct{ FieldRef struct{ FieldPath string } }
		}
		LivenessProbe, ReadinessProbe execAction
		Lifecycle                     struct{ PreStop execAction }
		SecurityContext               struct{ ReadOnlyRootFilesystem bool }
		VolumeMounts                  []struct{ Name, MountPath string }
	}
	Volumes []struct {
		Name   string
		Secret *struct{ DefaultMode fs.FileMode }
	}
}

func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		check(t, err)
		return v
	}
}

func check(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// render returns the manifests of a kustomize base, by kind.
func render(t *testing.T, base string) map[string]manifest {
	if _, err := exec.LookPath("kustomize"); err != nil {
		testenv.Unavailable(t, "kustomize", err.Error())
	}
	cmd := exec.Command("kustomize", "build", base)
	cmd.Stderr = os.Stderr
	out := map[string]manifest{}
	for d := yaml.NewDecoder(bytes.NewReader(must(cmd.Output())(t))); ; {
		var doc any
		err := d.Decode(&doc)
		if err == io.EOF {
			return out
		}
		var m manifest
		check(t, err, json.Unmarshal(must(json.Marshal(doc))(t), &m))
		out[m.Kind] = m
	}
}

// image is what the last stage of a Dockerfile makes: a root with the binary and no shell.
type image struct {
	root            string
	env, entrypoint []string
}

func buildImage(t *testing.T, dockerfile string) image {
	_, stage, ok := strings.Cut(string(must(os.ReadFile(dockerfile))(t)), "\nFROM scratch\n")
	if !ok {
		t.Fatal("the image is not built from scratch")
	}
	img := image{root: testenv.ShortDir(t)}
	for line := range strings.Lines(stage) {
		switch word, rest, _ := strings.Cut(line, " "); word {
		case "ENV":
			img.env = append(img.env, strings.Fields(rest)...)
		case "ENTRYPOINT":
			check(t, json.Unmarshal([]byte(rest), &img.entrypoint))
		}
	}
	files := map[string]string{"/usr/bin/peer": testenv.Binary(t), "/etc/resolv.conf": os.DevNull}
	libraries, _ := exec.Command("ldd", testenv.Binary(t)).Output() // unlike a release, it may be built with cgo
	for _, path := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
		files[path] = path
	}
	for to, from := range files {
		check(t, os.MkdirAll(filepath.Dir(img.root+to), 0o755), os.WriteFile(img.root+to, must(os.ReadFile(from))(t), 0o755))
	}
	check(t, os.Chmod(img.root, 0o755))
	return img
}

// podNamespace is the Kubernetes namespace of all pods.
const podNamespace = "shop"

// kubelet starts the pods of one Deployment.
type kubelet struct {
	t      *testing.T
	ns     *namespaces
	image  image
	spec   podSpec
	secret []byte // the file gossip.key
	resolv string // the path of resolv.conf
	listed atomic.Pointer[[]*pod]
}

// serveDNS answers for a headless Service with the pods in k.listed.
func (k *kubelet) serveDNS(service manifest) {
	const zone = podNamespace + ".svc.cluster.local."
	name := service.Metadata.Name + "." + zone
	port := service.Spec.Ports[0]
	k.listed.Store(new([]*pod))
	ip, veth := k.ns.addNamespace()
	conn := must(testenv.Inside(k.ns.name+veth, func() (net.PacketConn, error) { return net.ListenPacket("udp", ip+":53") }))(k.t)
	k.t.Cleanup(func() { conn.Close() })
	go dns.ActivateAndServe(nil, conn, dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		m := new(dns.Msg).SetReply(q)
		asked := q.Question[0]
		m.Authoritative = true
		m.Compress = true
		m.Rcode = dns.RcodeNameError
		for _, p := range *k.listed.Load() {
			for _, text := range []string{
				name + " A " + p.ip,
				p.name + "." + name + " A " + p.ip,
				fmt.Sprintf("_%s._tcp.%s SRV 0 1 %d %s.%[2]s", port.Name, name, port.Port, p.name),
			} {
				if rr, _ := dns.NewRR(text); rr.Header().Name == asked.Name {
					m.Rcode = dns.RcodeSuccess
					if rr.Header().Rrtype == asked.Qtype {
						m.Answer = append(m.Answer, rr)
					}
				}
			}
		}
		_ = w.WriteMsg(m) // the pod may be gone
	}))
	k.resolv = filepath.Join(k.ns.dir, "resolv.conf")
	check(k.t, os.WriteFile(k.resolv, fmt.Appendf(nil, "search %s svc.cluster.local cluster.local\nnameserver %s\noptions ndots:5\n", zone, ip), 0o644))
}

// list sets the pods that DNS knows.
func (k *kubelet) list(pods ...*pod) { k.listed.Store(&pods) }

// pod is a network namespace with volumes, and one container.
type pod struct {
	name, ip, veth string
	enter, args    []string // the prefix that enters the container, and the container's command
	cmd            *exec.Cmd
	ended          chan struct{}
	log            *os.File
}

// create makes the namespace and the volumes of a pod, and starts its container.
func (k *kubelet) create(name string) *pod {
	t := k.t
	c := k.spec.Containers[0]
	user := k.spec.SecurityContext
	root := k.image.root
	p := &pod{name: name, log: must(os.Create(filepath.Join(k.ns.dir, name+".log")))(t)}
	p.ip, p.veth = k.ns.addNamespace()

	fields := map[string]string{"metadata.name": name, "metadata.namespace": podNamespace, "status.podIP": p.ip}
	env := slices.Clone(k.image.env)
	references := []string{}
	for _, e := range c.Env {
		value := cmp.Or(e.Value, fields[e.ValueFrom.FieldRef.FieldPath])
		env = append(env, e.Name+"="+value)
		references = append(references, "$("+e.Name+")", value)
	}
	p.args = slices.Clone(k.image.entrypoint)
	for _, a := range c.Args {
		p.args = append(p.args, strings.NewReplacer(references...).Replace(a))
	}

	script := fmt.Sprintf("set -e; mount --bind -o ro %s %[1]s; mount --bind -o ro %s %[1]s/etc/resolv.conf\n", root, k.resolv)
	mount := func(from, to, options string) {
		check(t, os.MkdirAll(root+to, 0o755))
		script += fmt.Sprintf("mount --bind -o %s %s %s\n", options, from, root+to)
	}
	mount("/proc", "/proc", "rw")
	for _, v := range k.spec.Volumes {
		dir := filepath.Join(k.ns.dir, name+"-"+v.Name)
		options := "rw"
		check(t, os.Mkdir(dir, 0o777), os.Chown(dir, 0, user.FSGroup), os.Chmod(dir, 0o777|fs.ModeSetgid))
		if v.Secret != nil {
			const version = "..2026_01_02_03_04_05.1"
			file := filepath.Join(dir, version, "gossip.key")
			options = "ro"
			check(t, os.Chmod(dir, 0o777|fs.ModeSetgid|fs.ModeSticky), os.Mkdir(filepath.Dir(file), 0o755),
				os.WriteFile(file, k.secret, 0o600), os.Chmod(file, cmp.Or(v.Secret.DefaultMode, 0o644)|0o440),
				os.Symlink(version, dir+"/..data"), os.Symlink("..data/gossip.key", dir+"/gossip.key"))
		}
		for _, m := range c.VolumeMounts {
			if m.Name == v.Name {
				mount(dir, m.MountPath, options)
			}
		}
	}
	// ip netns exec gives each command mounts of its own.
	p.enter = slices.Concat([]string{"netns", "exec", k.ns.name + p.veth, "sh", "-c", script + `exec "$@"`, "sh", "env", "-i"}, env, []string{
		must(exec.LookPath("chroot"))(t), fmt.Sprintf("--userspec=%d:%d", user.RunAsUser, user.RunAsGroup), fmt.Sprint("--groups=", user.FSGroup), root,
	})
	p.start(t)
	t.Cleanup(func() {
		p.signal(os.Kill)
		p.log.Close()
		if t.Failed() {
			t.Logf("log of %s:\n%s", name, must(os.ReadFile(p.log.Name()))(t))
		}
	})
	return p
}

// start starts the container.
func (p *pod) start(t *testing.T) {
	p.cmd = p.command(p.args...)
	p.cmd.Stdout = p.log
	p.cmd.Stderr = p.log
	p.ended = must(testenv.StartProcess(p.cmd))(t)
}

// signal signals the container, and waits until it has ended.
func (p *pod) signal(s os.Signal) {
	_ = p.cmd.Process.Signal(s) // it may have ended
	<-p.ended
}

func (p *pod) command(args ...string) *exec.Cmd {
	return exec.Command("ip", slices.Concat(p.enter, args)...)
}

// exec runs a command in the container. The error has its output.
func (p *pod) exec(args ...string) (string, error) {
	out, err := p.command(args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %q: %w: %s", p.name, args, err, out)
	}
	return string(out), err
}
