//go:build !linux

package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, "failover: it needs network namespaces, which only Linux has: run this there")
	os.Exit(1)
}
