//go:build linux

// Command failover measures locks that are meant to survive the loss of one of three servers: what a
// free lock costs, and what happens to a leader when the host of the primary fails or reboots.
//
//	failover [-n ROUNDS] [-only cost|faults|reboots]
//
// cost.go, faults.go and reboot.go describe the tables. The command runs in network and PID namespaces of its
// own, so it needs root, ip and unshare. peer, redis-server and redis-cli must be on the PATH.
// It builds etcd itself.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"slices"
	"syscall"
)

func main() {
	rounds := flag.Int("n", 3, "rounds; a cell is their median")
	only := flag.String("only", "", "print only this `table`: cost, faults or reboots")
	lead := flag.Bool("lead", false, "for internal use: be an etcd candidate that runs the arguments")
	flag.Parse()
	if *lead {
		log.Fatal(leadWithEtcd(flag.Args()))
	}
	if *rounds < 1 || !slices.Contains([]string{"", "cost", "faults", "reboots"}, *only) {
		log.Fatal("want -n of at least 1, and -only cost, faults or reboots")
	}
	for _, program := range []string{"peer", "redis-server", "redis-cli"} {
		if _, err := exec.LookPath(program); err != nil {
			log.Fatal(err)
		}
	}
	if os.Getpid() != 1 {
		if err := buildEtcd(); err != nil {
			log.Fatal(err)
		}
		log.Fatal(enterNamespaces())
	}
	err := shell("mount -t tmpfs none /run; ip link set lo up")
	wants := func(table string) bool { return *only == "" || *only == table }
	if err == nil && wants("cost") {
		err = compareCosts(context.Background(), *rounds)
	}
	if err == nil && wants("faults") {
		err = compareFaults(*rounds)
	}
	if err == nil && wants("reboots") {
		err = compareReboots(*rounds)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// enterNamespaces runs this program again as process 1 of new namespaces, so that all servers end with
// it. It returns only an error.
func enterNamespaces() error {
	unshare, err := exec.LookPath("unshare")
	if err != nil {
		return err
	}
	args := append([]string{"unshare", "--net", "--pid", "--mount-proc", "--fork", "--kill-child"}, os.Args...)
	return syscall.Exec(unshare, args, os.Environ())
}

// cell returns the median of values with their range, each printed with format.
func cell[T cmp.Ordered](format string, values []T) string {
	sorted := slices.Sorted(slices.Values(values))
	return fmt.Sprintf(format+" ("+format+".."+format+")", sorted[len(sorted)/2], sorted[0], sorted[len(sorted)-1])
}
