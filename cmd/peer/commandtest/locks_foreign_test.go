//go:build linux

package commandtest

import (
	"bufio"
	"io"
	"net"
	"regexp"
	"testing"

	"github.com/peerhq/peer/internal/testkit/testredis"
)

// A lock held through another library is listed without a process ID.
func TestLocksShowsForeignHolder(t *testing.T) {
	t.Parallel()
	server := testredis.StartEmbedded(t)
	conn, err := net.Dial("tcp", server.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const set = "*5\r\n$3\r\nSET\r\n$13\r\npeer:{orders}\r\n$5\r\ntoken\r\n$2\r\nEX\r\n$4\r\n3600\r\n"
	if _, err := io.WriteString(conn, set); err != nil {
		t.Fatal(err)
	}
	if reply, err := bufio.NewReader(conn).ReadString('\n'); reply != "+OK\r\n" {
		t.Fatalf("SET = %q, %v, want +OK", reply, err)
	}
	code, table, said := runInProcess(t, nil, "locks", "--redis", "redis://"+server.Addr(), "orders")
	if code != 0 || !regexp.MustCompile(`orders +another program  `).MatchString(table) {
		t.Errorf("peer locks: exit status %d, want 0 and a row for another program; stderr %q, table:\n%s", code, said, table)
	}
}
