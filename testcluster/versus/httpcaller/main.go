// Command httpcaller sends GETs with net/http or agent/balance. ../python/adapters.py runs it, and
// describes its arguments and its output.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/balance"
)

const (
	timeout     = 2 * time.Second
	warmUpCalls = 20
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: httpcaller plain|adapter URL IN_FLIGHT")
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err)
	}
}

func run(variant, target, inFlight string) error {
	callers, err := strconv.Atoi(inFlight)
	if err != nil {
		return err
	}
	address, err := url.Parse(target)
	if err != nil {
		return err
	}
	client := &http.Client{Transport: &http.Transport{ResponseHeaderTimeout: timeout}}
	if variant == "adapter" {
		watch, err := balance.Start(balance.Config{Service: address.Host})
		if err != nil {
			return err
		}
		defer watch.Close()
		transport := balance.NewTransport(watch)
		transport.TryTimeout = timeout
		client.Transport = transport
	}
	for range warmUpCalls {
		succeeds(client, "http://"+address.Host+"/0")
	}

	ctx, stop := context.WithCancel(context.Background())
	var calls, failed atomic.Int64
	var group sync.WaitGroup
	fmt.Println("ready")
	for range callers {
		group.Go(func() {
			for ctx.Err() == nil {
				calls.Add(1)
				if !succeeds(client, target) {
					failed.Add(1)
				}
			}
		})
	}
	_, _ = fmt.Scanln()
	stop()
	group.Wait()
	fmt.Println(calls.Load(), failed.Load())
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

// succeeds pauses after a failure, so that quick errors do not outnumber the other calls.
func succeeds(client *http.Client, target string) bool {
	response, err := client.Get(target)
	if err == nil {
		defer response.Body.Close()
		_, err = io.Copy(io.Discard, response.Body)
	}
	if err != nil || response.StatusCode != http.StatusOK {
		time.Sleep(time.Second)
		return false
	}
	return true
}
