package redisadmin_test

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster/redishosts"
)

func TestKilledSwitchLeavesNoSettingBehind(t *testing.T) {
	slow.Test(t)
	c := startCluster(t)
	c.wantHealthy()
	cmd := c.a.Peer("redis", "switch")
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(stderr); lines.Scan() && !strings.Contains(lines.Text(), "writes are paused"); {
	}
	// Sentinel needs more than a second from here until it names the successor.
	c.await("a replica is promoted", func() bool { return isPrimary(c.b) || isPrimary(c.c) })
	_ = cmd.Process.Kill()
	rest, _ := io.ReadAll(stderr) // until the guard has ended too
	_ = cmd.Wait()

	if isPrimary(c.a) {
		t.Errorf("a is still a primary, want a replica; the output ends with %q", rest)
	}
	c.wantHealthy()
	inForce := fmt.Sprint(c.do(c.a, redishosts.Redis, "CONFIG", "GET", "min-replicas-to-write"))
	if files := c.configuration(); inForce != "[min-replicas-to-write 0]" || strings.Contains(files, "min-replicas-to-write") || strings.Contains(files, "repl-ping") {
		t.Errorf("a has %s, and the saved settings are\n%s\nwant the defaults", inForce, files)
	}
}
