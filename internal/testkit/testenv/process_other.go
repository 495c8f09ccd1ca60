//go:build !linux

package testenv

import (
	"errors"
	"os/exec"
)

func enterNamespace(string) error { return errors.New("network namespaces need Linux") }

func killWithParent(*exec.Cmd) {}
