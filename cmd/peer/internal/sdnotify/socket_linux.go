package sdnotify

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

const supported = true

// The limits of one message: systemd's limit on its size, and Linux's on its file descriptors.
const (
	maxMessage = 4096
	maxFDs     = 253
)

// send sends one message to the socket at addr. It fails instead of waiting.
func send(addr, message string, fds []int) error {
	socket, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	var rights []byte
	if len(fds) > 0 {
		rights = unix.UnixRights(fds...)
	}
	return unix.Sendmsg(socket, []byte(message), rights, &unix.SockaddrUnix{Name: addr}, unix.MSG_NOSIGNAL)
}

// A relaySocket is the socket that child processes (COMMANDs) get as their NOTIFY_SOCKET. This
// process relays their messages to systemd.
type relaySocket struct {
	conn *net.UnixConn
	addr string
}

// listen opens a relaySocket. It prefers a file, which scripts and other network namespaces can
// reach. In a sandbox without a writable directory it uses an abstract address.
func listen() (*relaySocket, error) {
	name := "peer-notify-" + rand.Text()
	if dir := os.TempDir(); filepath.IsAbs(dir) {
		if r, err := listenAt(filepath.Join(dir, name)); err == nil {
			return r, nil
		}
	}
	return listenAt("@" + name)
}

func listenAt(addr string) (*relaySocket, error) {
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: addr})
	if err != nil {
		return nil, err
	}
	r := &relaySocket{conn: conn, addr: addr}
	if err := r.allowAllSenders(); err != nil {
		r.close()
		return nil, fmt.Errorf("set up %s: %w", addr, err)
	}
	return r, nil
}

// allowAllSenders lets every user send, because COMMAND may change its user. It also makes the kernel
// attach the sender's credentials to each message, which isTrustedSender checks.
func (r *relaySocket) allowAllSenders() error {
	raw, err := r.conn.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PASSCRED, 1) })
	if err != nil || controlErr != nil || !filepath.IsAbs(r.addr) {
		return errors.Join(err, controlErr)
	}
	return os.Chmod(r.addr, 0o666)
}

func (r *relaySocket) close() {
	r.conn.Close()
	if filepath.IsAbs(r.addr) {
		_ = os.Remove(r.addr)
	}
}

// serve calls handle with each message from a trusted sender, until close is called. It closes the
// message's file descriptors after handle returns.
func (r *relaySocket) serve(handle func(message string, fds []int)) {
	text := make([]byte, maxMessage)
	control := make([]byte, unix.CmsgSpace(unix.SizeofUcred)+unix.CmsgSpace(4*maxFDs))
	for {
		n, controlLen, flags, _, err := r.conn.ReadMsgUnix(text, control)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			continue
		}
		sender, fds := parseControl(control[:controlLen])
		if flags&unix.MSG_TRUNC == 0 && isTrustedSender(sender) {
			handle(string(text[:n]), fds)
		}
		for _, fd := range fds {
			unix.Close(fd)
		}
	}
}

func parseControl(control []byte) (sender *unix.Ucred, fds []int) {
	messages, _ := unix.ParseSocketControlMessage(control)
	for _, m := range messages {
		if cred, err := unix.ParseUnixCredentials(&m); err == nil {
			sender = cred
		}
		if rights, err := unix.ParseUnixRights(&m); err == nil {
			fds = append(fds, rights...)
		}
	}
	return sender, fds
}

// isTrustedSender reports whether sender may notify on behalf of the unit. Root and this process's
// own user are trusted, because they could kill this process anyway. Any other sender must be in
// this process's control group, as with systemd's NotifyAccess=all.
func isTrustedSender(sender *unix.Ucred) bool {
	if sender == nil {
		return false
	}
	if sender.Uid == 0 || int(sender.Uid) == os.Geteuid() {
		return true
	}
	ours, err := os.ReadFile("/proc/self/cgroup")
	theirs, theirErr := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", sender.Pid))
	return err == nil && theirErr == nil && bytes.Equal(ours, theirs)
}
