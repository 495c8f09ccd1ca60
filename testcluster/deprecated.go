package testcluster

import (
	"io"
	"testing"

	"github.com/peerhq/peer/testcluster/memfs"
	"github.com/peerhq/peer/testcluster/memnet"
	"github.com/peerhq/peer/testcluster/slow"
	"github.com/peerhq/peer/testcluster/testenv"
	"github.com/peerhq/peer/testcluster/testredis"
)

// This file keeps tests compiling that were written against v0.3.0. The packages to which it
// forwards do not link the agent, so a test binary that uses them builds faster.

// Net is a simulated network.
//
// Deprecated: Use [memnet.Net].
type Net = memnet.Net

// Host is a host on a simulated network.
//
// Deprecated: Use [memnet.Host].
type Host = memnet.Host

// Link describes one direction between two simulated hosts.
//
// Deprecated: Use [memnet.Link].
type Link = memnet.Link

// Counters holds the traffic counts of a simulated host.
//
// Deprecated: Use [memnet.Counters].
type Counters = memnet.Counters

// MemFS is a simulated disk.
//
// Deprecated: Use [memfs.FS].
type MemFS = memfs.FS

// Redis is a Redis with fault injection.
//
// Deprecated: Use [testredis.Redis].
type Redis = testredis.Redis

// RedisServer is a real or embedded Redis on loopback.
//
// Deprecated: Use [testredis.Server].
type RedisServer = testredis.Server

// EmbeddedRedis is a Redis on a simulated host.
//
// Deprecated: Use [testredis.Simulated].
type EmbeddedRedis = testredis.Simulated

// Section is a critical section that detects a second process inside it.
//
// Deprecated: Use [testenv.Section].
type Section = testenv.Section

// RaceDetector reports whether the binary was built with the race detector.
//
// Deprecated: Use [slow.RaceDetector].
const RaceDetector = slow.RaceDetector

// Rand is a source of random bytes for simulated members.
//
// Deprecated: Use [memnet.Rand].
var Rand io.Reader = memnet.Rand

// Wire is the default link of the virtual world.
//
// Deprecated: Use [memnet.Wire].
var Wire = memnet.Wire

// NewNet returns a simulated network.
//
// Deprecated: Use [memnet.New].
func NewNet(seed uint64, link Link) *Net {
	return memnet.New(seed, link)
}

// StartRedis starts a redis-server.
//
// Deprecated: Use [testredis.Start].
func StartRedis(t testing.TB, args ...string) *RedisServer {
	t.Helper()
	return testredis.Start(t, args...)
}

// StartAnyRedis starts a redis-server, or an embedded Redis if none is installed.
//
// Deprecated: Use [testredis.StartAny].
func StartAnyRedis(t testing.TB) *RedisServer {
	t.Helper()
	return testredis.StartAny(t)
}

// StartEmbeddedRedis starts an embedded Redis on loopback.
//
// Deprecated: Use [testredis.StartEmbedded].
func StartEmbeddedRedis(t testing.TB) *RedisServer {
	t.Helper()
	return testredis.StartEmbedded(t)
}

// StartEmbedded starts a Redis on the simulated host h.
//
// Deprecated: Use [testredis.StartSimulated].
func StartEmbedded(t testing.TB, h *Host) *EmbeddedRedis {
	t.Helper()
	return testredis.StartSimulated(t, h)
}

// Binary returns the path of the peer binary.
//
// Deprecated: Use [testenv.Binary].
func Binary(t testing.TB) string {
	t.Helper()
	return testenv.Binary(t)
}

// RemoveBinary deletes the file that Binary built.
//
// Deprecated: Use [testenv.RemoveBinary].
func RemoveBinary() {
	testenv.RemoveBinary()
}

// Bubble runs f in virtual time.
//
// Deprecated: Use [testenv.Bubble].
func Bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	testenv.Bubble(t, f)
}

// DefaultParallel sets the default of -test.parallel.
//
// Deprecated: Use [testenv.DefaultParallel].
func DefaultParallel(n, withRace int) {
	testenv.DefaultParallel(n, withRace)
}

// FreePort returns an unused port of 127.0.0.1.
//
// Deprecated: Use [testenv.FreePort].
func FreePort() string {
	return testenv.FreePort()
}

// OnFreedPort retries f while its port is still in use.
//
// Deprecated: Use [testenv.OnFreedPort].
func OnFreedPort[T any](f func() (T, error)) (T, error) {
	return testenv.OnFreedPort(f)
}

// NewSection returns an empty critical section.
//
// Deprecated: Use [testenv.NewSection].
func NewSection(t testing.TB) *Section {
	t.Helper()
	return testenv.NewSection(t)
}

// Required reports whether a test must fail, and not be skipped, without the prerequisite.
//
// Deprecated: Use [testenv.Required].
func Required(prerequisite string) bool {
	return testenv.Required(prerequisite)
}

// Unavailable skips the test, or fails it if the prerequisite is required.
//
// Deprecated: Use [testenv.Unavailable].
func Unavailable(t testing.TB, prerequisite, reason string) {
	t.Helper()
	testenv.Unavailable(t, prerequisite, reason)
}

// ShortDir returns a temporary directory with a path short enough for a unix socket.
//
// Deprecated: Use [testenv.ShortDir].
func ShortDir(t testing.TB) string {
	t.Helper()
	return testenv.ShortDir(t)
}
