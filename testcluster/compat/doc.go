// Package compat checks the two promises to the users of every release in
// [testcluster.Releases]: what a program used keeps working, and what was stored opens whole.
// It knows only what users know: the binary, HTTP, and the public names of the packages.
//
// Each part describes a binary as facts, one to a line: a subject and its properties,
// separated by tabs. The facts of a release were recorded once, from its own binary, in
// testdata/RELEASE/PART.txt. This tree may add facts and properties, and must lose none.
//
//	cli     commands, flags and exit codes; the output that scripts read
//	config  settings and variables, their defaults, and the release's own peer.yaml
//	http    routes, parameters, fields, status codes and metrics; Consul's API and DNS
//	stored  a data directory, a key file and Redis keys that the release wrote
//	go      the public packages, which apidiff compares with the source of the release
//	python  the package's names and signatures, compared with the source of the release, and its types
//	node    the package's exports and methods, compared in the same way, and its types
//
// The files of cli, config and http hold only what changed since the previous release, and may
// be empty. A line adds a subject or replaces all its properties. A line with "-" in its first
// column drops the subject in the second; the earlier releases still require that subject.
//
// testdata/accepted.txt lists the breaks that cannot be repaired, with the reasons.
// The tests named TestLastRelease… run the last release's own tests against this tree.
// TestUpgradeAndRollbackKeepServicesAndLocks in testcluster/e2e runs the last release and this tree in
// one cluster.
//
// To check:
//
//	PEER_TEST_TIER=ci go test ./testcluster/compat
//
// After a release, add it to [testcluster.Releases], extend the tables of this package by
// what is new in it, record it (this needs redis-server), and commit testdata/NAME:
//
//	go test ./testcluster/compat -run Record -record NAME
package compat
