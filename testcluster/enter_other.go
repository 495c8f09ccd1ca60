//go:build !linux

package testcluster

import "errors"

func enter(string) error { return errors.New("network namespaces need Linux") }
