package sandbox

import (
	"io/fs"
	"runtime"
	"syscall"
	"testing"
)

func TestHintIsGivenOnlyForSandboxErrors(t *testing.T) {
	const table = `20 1 8:1 / / ro,relatime shared:1 - ext4 /dev/sda1 rw
21 20 0:22 /systemd/inaccessible/dir /home ro,nosuid - tmpfs tmpfs rw,mode=755
22 20 8:1 /tmp/systemd-private-0a-peer.service-Xy/tmp /tmp rw,relatime - ext4 /dev/sda1 rw
23 20 8:1 /var/lib/peer /var/lib/peer rw,relatime - ext4 /dev/sda1 rw
24 20 8:2 / /broken ro,relatime - ext4 /dev/sda2 ro,errors=remount-ro
`
	for _, tt := range []struct {
		path string
		err  error
		want string
	}{
		{"/home/a/key", fs.ErrPermission, ProtectHomeHint("/home/a/key")},
		{"/home/a/key", fs.ErrNotExist, ProtectHomeHint("/home/a/key")},
		{"/tmp/key", fs.ErrNotExist, PrivateTmpHint("/tmp/key")},
		{"/srv/peer", syscall.EROFS, ProtectSystemHint("/srv/peer")},
		{"/homes/key", fs.ErrPermission, ""},
		{"/etc/peer/key", fs.ErrNotExist, ""},
		{"/tmp/data", syscall.ENOSPC, ""},
		{"/var/lib/peer", fs.ErrPermission, ""},
		{"/broken/peer", syscall.EROFS, ""},
	} {
		if got := hintFromMounts(table, tt.path, tt.err); got != tt.want {
			t.Errorf("hintFromMounts(%s, %v) = %q, want %q", tt.path, tt.err, got, tt.want)
		}
	}
}

func TestPortHintIsGivenOnlyWhenPrivilegedPortIsDenied(t *testing.T) {
	if got := PortHint("127.0.0.1:53", syscall.EACCES); (got == LowPortHint) != (runtime.GOOS == "linux") {
		t.Errorf("PortHint(port 53, EACCES) = %q, want LowPortHint on Linux only", got)
	}
	if got := PortHint("127.0.0.1:53", syscall.EADDRINUSE) + PortHint("127.0.0.1:8600", syscall.EACCES); got != "" {
		t.Errorf("PortHint for another error or a high port = %q, want no hint", got)
	}
}
