// Package e2e has the end-to-end scenarios, which run clusters of agents in the worlds of package
// testcluster. The documentation of that package lists the test for each fault.
package e2e
