package drain

import (
	"fmt"
	"net"
	"os"
	"slices"
	"testing"
)

// This process stands for the ssh client, and the listener for sshd.
func TestClientOfAnSSHConnectionFromThisHostEnclosesTheDrain(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ends := fmt.Sprintf("%d 127.0.0.1 %d", conn.LocalAddr().(*net.TCPAddr).Port, listener.Addr().(*net.TCPAddr).Port)
	for connection, want := range map[string]bool{"127.0.0.1 " + ends: true, "127.0.0.2 " + ends: false, "a b c d": false, "": false} {
		t.Setenv("SSH_CONNECTION", connection)
		if got := slices.Contains(enclosingProcesses(), os.Getpid()); got != want {
			t.Errorf("with SSH_CONNECTION=%q, the client encloses the drain = %v, want %v", connection, got, want)
		}
	}
}
