package commandtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/manual"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// A stale and a new holder each follow the recipe twice. In every ordering of their statements, the
// row must contain each accepted write, and the new holder must never be refused.
func TestFencingRecipeLosesNoUpdateInAnyOrdering(t *testing.T) {
	slow.Full(t)
	page, _ := manual.Page("locking")
	var statements []string
	for _, m := range regexp.MustCompile(`(?m)^    ((?:ALTER|UPDATE|SELECT) .*)`).FindAllStringSubmatch(page, -1) {
		statements = append(statements, m[1])
	}
	for name, start := range map[string]func(databaseDir){
		"postgresql": databaseDir.startPostgreSQL,
		"mariadb":    databaseDir.startMariaDB,
		"sqlite":     func(databaseDir) {},
	} {
		t.Run(name, func(t *testing.T) {
			dir := newDatabaseDir(t)
			start(dir)
			// Debian installs the drivers for this interpreter only.
			cmd := exec.Command(requireTool(t, "/usr/bin/python3"), "-B", "testdata/fencing/orderings.py", name, dir.path)
			cmd.Args = append(cmd.Args, statements...)
			cmd.Env = []string{"PYTHONPATH=" + filepath.Dir(consumerScript)}
			out, err := cmd.CombinedOutput()
			if err != nil || string(out) != "924 orderings\n" {
				t.Errorf("want 924 safe orderings, got %v:\n%s", err, out)
			}
		})
	}
}

// A databaseDir holds the files of one database server, and its unix socket. The server opens no port.
type databaseDir struct {
	*testing.T
	path   string
	asUser []string // precedes each command, because the servers refuse to run as root
}

func newDatabaseDir(t *testing.T) databaseDir {
	d := databaseDir{T: t, path: testenv.ShortDir(t)}
	if os.Geteuid() == 0 {
		d.asUser = []string{"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--pdeathsig=KILL"}
		if err := os.Chown(d.path, 65534, 65534); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

func (d databaseDir) startPostgreSQL() {
	bins, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(bins) == 0 {
		testenv.Unavailable(d, "postgresql", "install Debian's postgresql to run this test")
	}
	d.serve(
		d.command(bins[0]+"/initdb", "--no-sync", "--auth=trust", "--username=test", "data"),
		d.command(bins[0]+"/postgres", "-F", "-D", "data", "-k", d.path, "-c", "listen_addresses="),
		bins[0]+"/pg_isready", "--host="+d.path)
}

func (d databaseDir) startMariaDB() {
	data := "--datadir=" + d.path + "/data"
	socket := "--socket=" + d.path + "/socket"
	d.serve(
		d.command("mariadb-install-db", "--no-defaults", data, "--skip-name-resolve"),
		d.command("mariadbd", "--no-defaults", data, socket, "--skip-networking", "--skip-grant-tables", "--innodb-flush-log-at-trx-commit=0"),
		"mariadb-admin", "--no-defaults", socket, "ping")
}

func (d databaseDir) command(words ...string) *exec.Cmd {
	words = slices.Concat(d.asUser, []string{requireTool(d, words[0])}, words[1:])
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir = d.path
	cmd.Env = []string{"PATH=/usr/bin:/bin", "TMPDIR=" + d.path}
	return cmd
}

// serve runs setUp, starts server, and waits until the command ping succeeds.
func (d databaseDir) serve(setUp, server *exec.Cmd, ping ...string) {
	out, err := setUp.CombinedOutput()
	if err != nil {
		d.Fatalf("%s: %v\n%s", setUp, err, out)
	}
	server.Stderr = d.Output()
	ended, err := testenv.StartProcess(server)
	if err != nil {
		d.Fatal(err)
	}
	d.Cleanup(func() {
		_ = server.Process.Signal(syscall.SIGTERM)
		<-ended
	})
	if !testenv.Poll(time.Minute, 100*time.Millisecond, func() bool { return d.command(ping...).Run() == nil }) {
		d.Fatalf("%s does not accept connections", server)
	}
}
