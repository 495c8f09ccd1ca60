package lockclient_test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// steps lists fenced writes and whether each is accepted.
var steps = []struct {
	fence   string
	written bool
}{
	{"5", true},
	{"5", true}, // the same holder may write again
	{"4", false},
	{"10", true}, // greater as a number, but not as a string
	{"9", false},
	{"1795502696000001", true},
	{"999999999999999", false},
	{"9007199254740993", true},
	{"9007199254740992", false}, // equal to the previous fence as a float64
}

func TestFenceCheckLuaRejectsStaleFences(t *testing.T) {
	inEveryEnv(t, func(t *testing.T, w locktest.Env) {
		c := w.Admin()
		check := redis.NewScript(lockclient.FenceCheckLua)
		last := ""
		for i, s := range steps {
			value := fmt.Sprint("write ", i)
			written, err := check.Run(t.Context(), c, []string{"{r}", "{r}:fence"}, s.fence, value).Bool()
			if err != nil || written != s.written {
				t.Fatalf("Lua check with fencing token %s: write accepted = %v, error %v; want accepted = %v", s.fence, written, err, s.written)
			}
			if written {
				last = value
			}
			if v := c.Get(t.Context(), "{r}").Val(); v != last {
				t.Fatalf("after the write with fencing token %s: stored value = %q, want %q", s.fence, v, last)
			}
		}
	})
}

// FenceCheckSQL is tested with Python's SQLite, which most machines have.
func TestFenceCheckSQLRejectsStaleFences(t *testing.T) {
	python, err := exec.LookPath("python3")
	if err != nil {
		testenv.Unavailable(t, "sql", "no python3 with sqlite3 to run SQL in: install it to run this test")
	}
	var program strings.Builder
	program.WriteString(`import sqlite3
db = sqlite3.connect(":memory:")
db.execute("CREATE TABLE resource (id TEXT PRIMARY KEY, value TEXT, fence BIGINT NOT NULL DEFAULT 0)")
db.execute("INSERT INTO resource (id) VALUES ('r')")
sql = """` + lockclient.FenceCheckSQL + `"""
`)
	var want []string
	for _, s := range steps {
		program.WriteString(`print(db.execute(sql, {"1": "by ` + s.fence + `", "2": ` + s.fence + `, "3": "r"}).rowcount)` + "\n")
		if s.written {
			want = append(want, "1")
		} else {
			want = append(want, "0")
		}
	}
	cmd := exec.Command(python, "-c", program.String())
	out, err := cmd.CombinedOutput()
	if err != nil && strings.Contains(string(out), "No module named") {
		testenv.Unavailable(t, "sql", "python3 has no sqlite3: install it to run this test")
	}
	if got := strings.Fields(string(out)); err != nil || strings.Join(got, " ") != strings.Join(want, " ") {
		t.Errorf("SQLite results = %v, %v, want %v\n%s", got, err, want, out)
	}
}
