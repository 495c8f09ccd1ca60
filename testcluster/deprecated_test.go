package testcluster

import (
	"bufio"
	"io"
	"testing"
)

// Tests that use the deprecated v0.3.0 names can still reach Redis over the simulated network.
func TestDeprecatedNamesStillWork(t *testing.T) {
	Bubble(t, func(t *testing.T) {
		network := NewNet(1, Wire)
		redis := StartEmbedded(t, network.Host("10.0.0.1"))
		conn, err := network.Host("10.0.0.2").DialContext(t.Context(), "tcp", redis.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := io.WriteString(conn, "*1\r\n$4\r\nPING\r\n"); err != nil {
			t.Fatal(err)
		}
		if reply, err := bufio.NewReader(conn).ReadString('\n'); reply != "+PONG\r\n" {
			t.Errorf("reply to PING = %q, %v; want PONG", reply, err)
		}
	})
}
