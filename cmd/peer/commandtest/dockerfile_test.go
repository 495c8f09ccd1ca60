package commandtest

import (
	"encoding/json"
	"net/mail"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// findLines returns the first capture group from each line of file that matches pattern.
func findLines(t *testing.T, file, pattern string) (found []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`(?m)^`+pattern+`$`).FindAllSubmatch(text, -1) {
		found = append(found, string(m[1]))
	}
	if found == nil {
		t.Fatalf("%s has no line %s", file, pattern)
	}
	return found
}

// These checks need no container engine: the Dockerfile agrees with the rest of the repository, and
// the binary accepts its commands.
func TestDockerfileIsValid(t *testing.T) {
	testenv.NeedsUnix(t, "a shell")
	const file = "../packaging/Dockerfile"
	for _, c := range []struct{ pattern, other, there string }{
		{`FROM golang:(\S+) AS build`, "../../../go.mod", `go (\d+\.\d+).*`},
		{`LABEL org.opencontainers.image.source="https://(.*)"`, "../../../go.mod", `module (.*)`},
		{`LABEL org.opencontainers.image.licenses="(.*)"`, "../packaging/nfpm.yaml", `license: (.*)`},
		{`USER (\d+):\d+`, file, `RUN install -d -o (\d+) .*`},
		{`USER (\d+):\d+`, "../examples/kubernetes/deployment.yaml", ` *runAsUser: (.*)`},
		{`USER (\d+):\d+`, "../../../agent/api/listener.go", `\timageUID += (.*)`},
		{`FROM (.*) AS build`, "../examples/compose/Dockerfile", `FROM (.*) AS build`},
		{`RUN (.* go build .*)`, "../examples/compose/Dockerfile", `RUN (.* go build .*)`},
		{`RUN (.* go run .*)`, "../examples/compose/Dockerfile", `RUN (.* go run .*)`},
		{`VOLUME (.*)`, file, `ENV .*PEER_DATA_DIR=(\S+).*`},
		{`ENV PATH=(\S+).*`, file, `RUN .* go build .*-o /image(.*)/peer \./cmd/peer`},
	} {
		got := findLines(t, file, c.pattern)[0]
		want := findLines(t, c.other, c.there)[0]
		if got != want {
			t.Errorf("the Dockerfile's value for %s is %s, but %s has %s; want them equal", c.pattern, got, c.other, want)
		}
	}

	command := func(pattern string) (args []string) { // exec form, as the image has no shell
		if err := json.Unmarshal([]byte(findLines(t, file, pattern)[0]), &args); err != nil {
			t.Fatalf("%s is not a JSON array: %v", pattern, err)
		}
		return args
	}
	run := func(args ...string) (int, []byte) {
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Env = append(os.Environ(), "PEER_CONFIG="+emptyFile(t), "PEER_HTTP_ADDR=unix://"+t.TempDir()+"/s")
		out, _ := cmd.CombinedOutput()
		return cmd.ProcessState.ExitCode(), out
	}
	if code, out := run(slices.Concat(command(`ENTRYPOINT (.*)`), command(`CMD (.*)`), []string{"--help"})...); code != 0 {
		t.Errorf("the Dockerfile's ENTRYPOINT and CMD with --help exited with %d, want 0: %s", code, out)
	}
	if code, out := run(command(`HEALTHCHECK .* CMD (.*)`)...); code != 1 {
		t.Errorf("without an agent the health check exited with %d, want 1 as Docker requires: %s", code, out)
	}
}

// Each Kubernetes example can be copied on its own, so each has the trial Redis.
func TestKubernetesExamplesHaveTheSameRedis(t *testing.T) {
	const wholeFile = `(?s)\A(.*)`
	sidecars := findLines(t, "../examples/kubernetes/redis.yaml", wholeFile)
	daemonSet := findLines(t, "../examples/daemonset/redis.yaml", wholeFile)
	if !slices.Equal(sidecars, daemonSet) {
		t.Error("the two examples' redis.yaml differ, want them identical")
	}
}

// The Docker build context includes every tracked file, and excludes everything that git ignores.
func TestDockerignoreExcludesIgnoredFilesButNoTrackedFiles(t *testing.T) {
	patterns := findLines(t, "../../../.dockerignore", `(?:\*\*/)?([^#\n].*)`)
	for _, p := range findLines(t, "../../../.gitignore", `([^#\n].*)`) {
		if !slices.Contains(patterns, p) {
			t.Errorf(".dockerignore lacks %s", p)
		}
	}
	out, err := exec.Command("git", "-C", "../../..", "ls-files", "--cached", "--ignored", "--exclude-from=.dockerignore").Output()
	if err != nil {
		testenv.Unavailable(t, "history", "git ls-files: "+err.Error())
	}
	if len(out) > 0 {
		t.Errorf(".dockerignore excludes the tracked file %s", strings.Fields(string(out)))
	}
}

// Debian policy requires the maintainer field to have a name and an email address.
func TestPackageMaintainerHasANameAndAnEmailAddress(t *testing.T) {
	if a, err := mail.ParseAddress(findLines(t, "../packaging/nfpm.yaml", `maintainer: (.*)`)[0]); err != nil || a.Name == "" {
		t.Errorf("parsed maintainer = %v, %v, want a name and an email address", a, err)
	}
}
