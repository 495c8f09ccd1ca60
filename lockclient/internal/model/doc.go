// Package model has a model of the lock protocol, and only tests. They search the model's states
// for two holders and for a stuck queue, and replay its traces against the real Lua scripts, which
// must agree with it. The scenarios in testdata/scripts pin each script by itself. A second model,
// in majority_test.go, does the same for failovers among three servers. A third, in assumed_test.go,
// checks the rules for a server whose replicas the user has not counted. A fourth, in
// handover_test.go, checks when a waiter may accept a hand-over without asking again.
package model
