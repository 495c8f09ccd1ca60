// Package unit predicts which settings will fail under the agent's user and its systemd sandbox.
// `peer config validate` and `peer doctor` run outside that sandbox, and often as root, so they do
// not hit these errors themselves. It also finds a unit of Redis that lacks peer's drop-in. A problem
// that cannot be determined is not reported.
package unit
