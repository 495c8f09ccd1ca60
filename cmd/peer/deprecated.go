package main

import (
	"fmt"

	"github.com/urfave/cli/v2"
)

// servicesDrainVerb keeps the command line and the output of release f41f255.
func servicesDrainVerb() *verb {
	return &verb{
		name: "drain", form: "[--off] [--wait DURATION] [--addr ADDR] NAME", short: "deprecated: use peer drain --service",
		long:     "The same as `peer drain --service NAME`, and with --off as `peer undrain --service NAME`.",
		examples: "\n\t\t\tpeer services drain web --wait 5s && systemctl restart web && peer services drain web --off",
		exits:    []int{exitNo, exitUnavailable, exitRefused},
		flags: clientFlags(
			&cli.BoolFlag{Name: "off", Usage: "put it back in rotation"},
			&cli.DurationFlag{Name: "wait", Usage: "return after `DURATION`"}),
		min: 1, max: 1,
		run: func(inv *invocation) error {
			c, err := inv.client()
			if err != nil {
				return err
			}
			name, done := inv.args[0], "draining" // never empty, which would mean the host: countArgs refuses that
			if inv.cli.Bool("off") {
				done, err = "back in rotation:", c.Undrain(inv, name)
			} else {
				err = c.Drain(inv, name, "")
			}
			if err == nil {
				err = inv.waitAfterDrain()
			}
			if err == nil {
				_, err = fmt.Fprintln(inv.stdout, done, cell(name))
			}
			return err
		},
	}
}
