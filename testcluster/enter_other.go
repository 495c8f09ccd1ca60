//go:build !linux

package testcluster

import (
	"errors"
	"os/exec"
)

func enter(string) error { return errors.New("network namespaces need Linux") }

func endWithParent(*exec.Cmd) {}
