package commandtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// migration adds one row unless it finds one, and takes until the test opens the gate.
const migration = `DO $$ BEGIN
	IF EXISTS (SELECT FROM applied) THEN RETURN; END IF;
	WHILE NOT EXISTS (SELECT FROM gate) LOOP PERFORM pg_sleep(0.1); END LOOP;
	INSERT INTO applied DEFAULT VALUES;
END $$;`

// The server keeps running an interrupted statement beside that of the next holder.
func TestAdvisedPsqlCommitsAnInterruptedMigrationOnce(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	advised := findLines(t, "../manual/locking.md", ".*`peer lock (job -- psql .*) FILE`.*")[0]
	db := newDatabaseDir(t)
	db.startPostgreSQL()
	env := []string{"PGHOST=" + db.path, "PGUSER=test", "PGDATABASE=postgres"}
	query := func(sql string) string {
		cmd := exec.Command("psql", "-XAtc", sql)
		cmd.Env = env
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", sql, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	awaitSessions := func(n string) {
		testenv.Eventually(t, n+" migrations run", func() bool { return query("SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'DO%'") == n })
	}
	r := testredis.Start(t)
	migrate := func(line, sql string) *process {
		file := filepath.Join(t.TempDir(), "migration.sql")
		if err := os.WriteFile(file, []byte(sql), 0o600); err != nil {
			t.Fatal(err)
		}
		p := peerLock(t, r, append(strings.Fields(line), file)...).realTimeouts()
		p.Env = append(p.Env, env...)
		return p.start()
	}
	query("CREATE TABLE applied (); CREATE TABLE gate ()")
	if code := migrate(advised, "INSERT INTO applied DEFAULT VALUES; SELECT 1/0;").code(); code != 3 || query("SELECT count(*) FROM applied") != "0" {
		t.Errorf("after an SQL error: exit status %d, want 3 and no row", code)
	}

	stop := func(p *process) { p.Process.Signal(syscall.SIGTERM) }
	for _, tt := range []struct {
		name, line string
		interrupt  func(*process)
		want       string
	}{
		{"a stop", advised, stop, "1"},
		{"Redis cut off", advised, func(*process) { r.Cut() }, "1"},
		{"a stop, without the advice", "job -- psql -f", stop, "2"},
	} {
		query("TRUNCATE applied, gate")
		first := migrate(tt.line, migration)
		awaitSessions("1")
		tt.interrupt(first)
		first.code()
		r.Heal()
		second := migrate(tt.line, migration)
		awaitSessions("2")
		query("INSERT INTO gate DEFAULT VALUES")
		code := second.code()
		awaitSessions("0")
		if got := query("SELECT count(*) FROM applied"); got != tt.want || code != 0 {
			t.Errorf("%s: applied %s times with exit status %d, want %s and 0: %s", tt.name, got, code, tt.want, &second.errOut)
		}
	}
}
