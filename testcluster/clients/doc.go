// Package clients runs one suite of scenarios against the clients for Python, Node and Go, with real
// agents and a real Redis. It has only tests:
//
//	PEER_TEST_TIER=ci go test -v ./testcluster/clients
//
// Each client has a driver: driver_test.go for Go, and the files in testdata for the others. A driver
// makes the calls that its arguments name, and prints a line for each result:
//
//	lock NAME TTL WAIT SLOTS   "acquired FENCE", and at the end of its input "released"; or "lost"
//	once NAME AT_LEAST         "running NAME" under a lock without a block, then "released"
//	batch COUNT                takes that many different locks at the same time
//	lead NAME                  "acquired FENCE" and "ended" for each term; a line of input fails the term
//	limited CALL WORK TTL AT_MOST SLOTS
//	                           "acquired FENCE" for demo, inside an unlimited lock; see limit_test.go
//	announce [optional]        "announced" for web at port 8000, and at the end of its input "closed"
//	calls                      makes the call that each line of input names
//	count FILE TIMES           adds 1 to the number in FILE under a lock, TIMES in each of two threads
//	services                   registers two instances, picks, lists and removes them
//	watch SERVICE              the ports of its instances, after each change
//	watch-members              the names and states of the members, after each change
//
// Times are in milliseconds, a WAIT of -1 has no limit, and SLOTS of -1 mean a shared lock.
// A failed call prints "error CLASS TYPE".
// SIGINT interrupts a wait, which prints "aborted". A driver ends only with its input, so that its
// exit releases no lock.
//
// The HTTP adapters have drivers of their own, which adapter_driver_test.go describes. Those for Python
// run under Debian's interpreter, or under the one in PEER_TEST_PYTHON, which must also have httpx2.
package clients
