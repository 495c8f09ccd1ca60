//go:build unix

package linepipe

import (
	"fmt"
	"os/exec"
	"sync"
	"testing"
)

// The daemon never pauses for as long as strayWait. Once the copying has ended, it prints more than a pipe holds.
func TestChattyDaemonNeitherDelaysTheEndNorMeetsAClosedPipe(t *testing.T) {
	var copying sync.WaitGroup
	var got writeRecorder
	pipe, err := Open(&got, "", &copying)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintln(pipe.Writer, "the job's line")
	daemon := exec.CommandContext(t.Context(), "sh", "-ec", "while echo tick; do sleep 0.1; done & read -r line || kill $!; head -c 200000 /dev/zero")
	daemon.Stdout = pipe.Writer
	stdin, err := daemon.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := daemon.Start(); err != nil {
		t.Fatal(err)
	}
	pipe.CloseSparingDaemons()
	copying.Wait()
	stdin.Close()
	if err := daemon.Wait(); err != nil || got.calls[0] != "the job's line\n" {
		t.Errorf("the daemon ended with %v, and the lines are %q; want a success, and the job's line first", err, got.calls)
	}
}
