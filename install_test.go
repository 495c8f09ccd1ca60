//go:build linux

package peer_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// shell runs a shell command line in dir, and returns its output. The command must succeed.
func shell(t *testing.T, dir string, env []string, line string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", line)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return strings.TrimSpace(string(out))
}

// publish commits the files of this checkout, as they are now, to a new repository in dir.
// In the environment that it returns, the go command finds that one at the module's URL,
// and git can reach no other host.
//
// The usual module cache is used, because the build cache identifies a library by its path, and
// another module cache would recompile everything. The test's version of peer is removed from the
// cache afterwards.
func publish(t *testing.T, dir string) (env []string) {
	t.Helper()
	if _, err := os.Stat(".git"); err != nil {
		t.Skip("not in a git checkout")
	}
	repo := filepath.Join(dir, "peer.git")
	config := fmt.Sprintf("[url %q]\ninsteadOf = https://%s\n[user]\nname = test\nemail = test@example.com\n", "file://"+repo, module)
	writeFile(t, filepath.Join(dir, "gitconfig"), config)

	cache := shell(t, ".", nil, "go env GOMODCACHE")
	proxies := strings.FieldsFunc(shell(t, ".", nil, "go env GOPROXY"), func(r rune) bool { return r == ',' || r == '|' })
	proxies = slices.DeleteFunc(proxies, func(p string) bool { return p == "direct" })
	env = []string{
		"GIT_CONFIG_GLOBAL=" + filepath.Join(dir, "gitconfig"), "GIT_ALLOW_PROTOCOL=file",
		// The same files give the same version, which the build cache then has.
		"GIT_AUTHOR_DATE=2001-01-01T00:00:00Z", "GIT_COMMITTER_DATE=2001-01-01T00:00:00Z",
		"GOPROXY=" + strings.Join(append([]string{"file://" + cache + "/cache/download"}, proxies...), ","),
		"GONOPROXY=" + module, "GOSUMDB=off", "GOWORK=off", "GOFLAGS=-modcacherw",
	}
	commit := shell(t, ".", append(env, "GIT_DIR="+repo, "GIT_WORK_TREE=."),
		"git init -q -b main; git add -A; git commit -qm snapshot; git rev-parse HEAD")
	t.Cleanup(func() {
		shell(t, cache, []string{"M=" + module, "V=v0.0.0-20010101000000-" + commit[:12]}, `
			rm -rf "$M@$V" "cache/download/$M/@v/$V".*
			[ ! -f "cache/download/$M/@v/list" ] || sed -i "/^$V\$/d" "cache/download/$M/@v/list"
			for info in $(grep -ls ":https://$M\$" cache/vcs/*.info); do rm -rf "${info%.info}" "${info%info}lock" "$info"; done`)
	})
	return env
}

// install installs peer in dir as a user without a checkout would. It runs the README's lines that
// install peer to dir/bin and add its packages to a module, and gets the other public packages too.
// Then it builds the README's Go code there, as dir/bin/readme.
func install(t *testing.T, dir string, r readme) {
	t.Helper()
	env := append(publish(t, dir), "GOBIN="+filepath.Join(dir, "bin"))
	app := t.TempDir()
	shell(t, app, env, "go mod init example.com/app")
	for _, c := range r.commands {
		if c.installs() {
			shell(t, app, env, c.line)
		}
	}
	if info := shell(t, dir, nil, "go version -m bin/peer"); !strings.Contains(info, "mod\t"+module+"\tv0.0.0-2001") || strings.Contains(info, "grpc") {
		t.Errorf("want a binary of this checkout, without gRPC; got\n%s", info)
	}
	writeFile(t, filepath.Join(app, "main.go"), r.program(t))
	shell(t, app, env, `go get .; go build -o "$GOBIN/readme" .`) // the program imports gRPC itself

	all := module + "/" + strings.Join(publicPackages, " "+module+"/")
	shell(t, app, env, "go get "+all+"; go list -deps "+all) // go install has compiled them
}

func writeFile(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
}
