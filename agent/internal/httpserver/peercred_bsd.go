//go:build darwin || freebsd

package httpserver

import (
	"net"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/agent/internal/access"
)

// peerCredentials asks the kernel for the user and groups of the process that opened the other
// end of c.
func peerCredentials(c *net.UnixConn) (caller access.Caller) {
	withFD(c, func(fd int) {
		const solLocal = 0 // SOL_LOCAL, which x/sys has for darwin only
		cred, err := unix.GetsockoptXucred(fd, solLocal, unix.LOCAL_PEERCRED)
		if err != nil {
			return
		}
		caller = access.Caller{HasUID: true, UID: int(cred.Uid)}
		for _, g := range cred.Groups[:cred.Ngroups] {
			caller.Groups = append(caller.Groups, int(g))
		}
	})
	return caller
}
