package lockclient_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/lockclient"
)

// sendInvoices is the code under test. It skips its work if another process is doing it, and stops
// if it loses the lock.
func sendInvoices(ctx context.Context, locks *lockclient.Client, send func(context.Context) error) error {
	lock, err := locks.TryAcquire(ctx, "invoices")
	if errors.Is(err, lockclient.ErrHeld) {
		return nil
	}
	if err != nil {
		return err
	}
	defer lock.Release(ctx)
	return send(lock.Context())
}

// Test your own code against miniredis, a Redis inside the test's process. A Lock cannot be faked,
// and need not be: a second client plays the other process.
func Example_testingWithMiniredis() {
	server := miniredis.NewMiniRedis() // in a test: miniredis.RunT(t)
	if err := server.Start(); err != nil {
		fmt.Println(err)
		return
	}
	defer server.Close()
	config := lockclient.Config{URL: "redis://" + server.Addr()}
	mine, err := lockclient.Start(config)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer mine.Close()
	other, err := lockclient.Start(config)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer other.Close()
	ctx := context.Background()
	send := func(context.Context) error {
		fmt.Println("sent")
		return nil
	}

	// Another process has the lock.
	theirs, err := other.TryAcquire(ctx, "invoices")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("held:", sendInvoices(ctx, mine, send))

	// That process dies. In miniredis, keys expire only when it is told that time has passed.
	theirs.Abandon()
	server.FastForward(lockclient.DefaultTTL + time.Second)
	fmt.Println("expired:", sendInvoices(ctx, mine, send))

	// The lock is lost in the middle of the work.
	err = sendInvoices(ctx, mine, func(ctx context.Context) error {
		if _, err := other.ForceRelease(ctx, "invoices"); err != nil {
			return err
		}
		<-ctx.Done()
		return context.Cause(ctx)
	})
	fmt.Println("lost:", errors.Is(err, lockclient.ErrLost))
	// Output:
	// held: <nil>
	// sent
	// expired: <nil>
	// lost: true
}
