// Package locktest has the fixtures that the tests of lockclient, servertest and model share: a
// Redis in virtual or in real time, its clients, and faults of the network. Only tests import it.
package locktest
