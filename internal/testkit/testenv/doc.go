// Package testenv gives tests access to the machine's resources: ports, directories, processes,
// network namespaces, installed programs, and the peer binary. It does not link the agent.
package testenv
