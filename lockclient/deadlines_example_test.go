//go:build unix

package lockclient_test

import (
	"context"
	"fmt"
	"os/exec"
	"syscall"
	"time"
)

// Use Deadlines to stop a command before another process can acquire the lock.
func ExampleLock_Deadlines() {
	client, stop := oneClient()
	defer stop()

	lock, err := client.Acquire(context.Background(), "backup")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer lock.Release(context.Background())
	cmd := exec.Command("sleep", "60")
	if err := cmd.Start(); err != nil {
		fmt.Println(err)
		return
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	go client.ForceRelease(context.Background(), "backup") // simulates losing the lock

	for running := true; running; {
		d := lock.Deadlines(5 * time.Second) // changes with each renewal and after a loss
		switch now := time.Now(); {
		case now.After(d.Kill):
			cmd.Process.Kill()
		case now.After(d.Term):
			cmd.Process.Signal(syscall.SIGTERM)
		}
		select {
		case err := <-ended:
			fmt.Println(err)
			running = false
		case <-time.After(50 * time.Millisecond):
		}
	}
	// Output: signal: terminated
}
