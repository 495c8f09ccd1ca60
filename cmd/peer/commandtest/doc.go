// Package commandtest has the tests that run the program peer as its users do: scripts in testdata,
// signals and terminals, the manual's commands, the examples and the shipped recipes.
package commandtest
