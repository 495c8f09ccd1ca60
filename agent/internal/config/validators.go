package config

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/peerhq/peer/agent/internal/dns"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/sandbox"
	"github.com/peerhq/peer/internal/base/secret"
	"github.com/peerhq/peer/internal/base/spell"
	"github.com/peerhq/peer/lockclient"
)

// This file contains the functions for Setting.Check. Each validates one non-empty value. Its
// error says what is wrong and what to write instead; the caller adds where the value was
// given.

func oneOf(words ...string) func(string) error {
	return func(v string) error {
		if slices.Contains(words, strings.ToLower(v)) {
			return nil
		}
		last := len(words) - 1
		err := fmt.Errorf("%q: want %s or %s", v, strings.Join(words[:last], ", "), words[last])
		if near := spell.Nearest(v, words); near != "" {
			err = fmt.Errorf("%w; did you mean %q?", err, near)
		}
		return err
	}
}

// hostPort returns a check for HOST:PORT whose error shows an example with usualPort.
func hostPort(usualPort int) func(string) error {
	return func(v string) error {
		_, port, err := net.SplitHostPort(v)
		if err != nil {
			return fmt.Errorf("%q: want HOST:PORT, for example 127.0.0.1:%d", v, usualPort)
		}
		if _, err := strconv.ParseUint(port, 10, 16); err != nil {
			return fmt.Errorf("%q: want a port from 0 to 65535", v)
		}
		return nil
	}
}

func orNone(check func(string) error) func(string) error {
	return func(v string) error {
		if v == "none" {
			return nil
		}
		return check(v)
	}
}

// isClientAddress reports whether v is a socket path or a URL. Agents and clients both read
// PEER_HTTP_ADDR, but only clients accept these forms.
func isClientAddress(v string) bool {
	return strings.HasPrefix(v, "/") || strings.HasPrefix(v, "unix:") || strings.Contains(v, "://")
}

func checkNotNegative(v string) error {
	if strings.HasPrefix(v, "-") {
		return fmt.Errorf("%s: want 0 or more", v)
	}
	return nil
}

// checkWaiterLimit validates a limit on waiting clients. One client takes about 25 KB.
func checkWaiterLimit(v string) error {
	if n, err := strconv.Atoi(v); err == nil && (n < 1 || n > 100_000) {
		return errors.New("want 1 to 100000")
	}
	return nil
}

// The packages cluster, dns and lockclient validate their own settings. Name: "x" fills in a
// required field, so that only the field under test can be wrong.

func checkMemberName(v string) error { return cluster.Config{Name: v}.Validate() }
func checkLabel(v string) error      { return cluster.Config{Name: "x", Label: v}.Validate() }
func checkBind(v string) error       { return cluster.Config{Name: "x", Bind: v, Insecure: true}.Validate() }
func checkAdvertise(v string) error  { return cluster.Config{Name: "x", Advertise: v}.Validate() }
func checkSeed(v string) error       { return cluster.ValidateSeed(v) }
func checkDNSDomain(v string) error  { return dns.ValidateDomain(v) }
func checkRedisURL(v string) error   { return lockclient.Config{URL: v}.Validate() }

// overriddenByRedisURL returns the paths of the credential settings that the Redis URL v overrides,
// because it contains the corresponding passwords itself.
func overriddenByRedisURL(v string) (paths []string) {
	v, query, _ := strings.Cut(v, "?")
	parameters, _ := url.ParseQuery(query)
	_, hasRedisPassword := lockclient.RedactURL(v)
	hasSentinelPassword := parameters.Has("sentinel_password")
	if parameters.Has("master_name") {
		// As in go-redis, the password before the host is then for the Sentinels.
		hasSentinelPassword = hasSentinelPassword || hasRedisPassword
		hasRedisPassword = parameters.Has("password")
	}
	if hasRedisPassword {
		paths = []string{"redis.username", "redis.password_file"}
	}
	if hasSentinelPassword {
		paths = append(paths, "redis.sentinel_password_file")
	}
	return paths
}

func checkAllowedHost(v string) error {
	if strings.TrimSuffix(v, ".") == "" || strings.ContainsAny(v, "/*@ ,") {
		return fmt.Errorf("%q is not a host name; write a name or address such as peer.example.com or 192.0.2.1", v)
	}
	if host, _, err := net.SplitHostPort(v); err == nil {
		return fmt.Errorf("%q has a port; write %q, which allows every port", v, host)
	}
	return nil
}

func checkServerName(v string) error {
	if net.ParseIP(v) == nil && strings.ContainsAny(v, ":/, *") {
		return errors.New("give one host name, without scheme, port or wildcard")
	}
	return nil
}

func checkRedisPrefix(v string) error {
	return lockclient.Config{URL: "redis://localhost", Prefix: v}.Validate()
}

func checkKeyFile(path string) error {
	_, err := cluster.ReadKeyFile(path)
	return err
}

// maxSocketPath is the longest path of a unix socket, in bytes.
const maxSocketPath = len(syscall.RawSockaddrUnix{}.Path) - 1

func checkSocketPath(v string) error {
	if len(v) > maxSocketPath {
		return fmt.Errorf("the path has %d bytes, but a unix socket path may have at most %d: choose a shorter one", len(v), maxSocketPath)
	}
	return nil
}

// GroupID returns the id of the group called name on this host. name may be a number.
func GroupID(name string) (int, error) {
	if id, err := strconv.Atoi(name); err == nil && id >= 0 {
		return id, nil
	}
	g, err := user.LookupGroup(name)
	if err != nil {
		return 0, fmt.Errorf("%q: this host has no such group in /etc/group; create it with groupadd, or for a group from LDAP write the id that %s shows",
			name, hint.Command("getent group %s", name))
	}
	return strconv.Atoi(g.Gid)
}

func checkGroup(name string) error {
	_, err := GroupID(name)
	return err
}

// checkReadable checks that this process may read the file at path. It refuses a pipe, which
// can be read only once: an agent reads its files again with each reload.
func checkReadable(path string) error {
	fi, err := os.Stat(path)
	if fix := sandbox.Hint(path, err); fix != "" {
		return fmt.Errorf("%w: %s", err, fix)
	}
	if err != nil {
		return err
	}
	if !fi.Mode().IsRegular() {
		return notRegularError(path)
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return f.Close()
}

// notRegularError returns the error for a pipe, device or the like, which could block on open.
func notRegularError(path string) error {
	return fmt.Errorf("%s is not a regular file, and the agent reads it again with each reload: use a regular file", path)
}

// checkSecretFile checks that the file at path is readable, private and not empty.
func checkSecretFile(path string) error {
	b, err := secret.ReadRegular(path)
	if err == nil && len(b) == 0 {
		return errors.New(path + " is empty")
	}
	return err
}
