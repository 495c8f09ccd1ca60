// Package repo has the tests of the repository as a whole: the rules for imports, the README and the
// manual's Sentinel settings on three hosts, installing from outside, and the Examples. They run in
// the root of the module.
package repo
