package lifecycle

import (
	"bufio"
	"bytes"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// ReleaseExecutablePages releases the memory pages that map this program's executable file. Pages
// that are still in use are faulted in again from the page cache. Pages that only startup used,
// mostly package initialisers, stay released; they are a third of the resident memory of a small
// agent.
//
// It skips mappings with modified pages, which the loader of a position-independent
// executable creates: their contents are not in the file.
func ReleaseExecutablePages() error {
	exe, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return err
	}
	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		return err
	}
	var from, to uintptr // the address range of the current mapping; empty unless it maps the executable
	for s := bufio.NewScanner(bytes.NewReader(smaps)); s.Scan(); {
		fields := strings.Fields(s.Text())
		if len(fields) == 0 {
			continue
		}
		// A mapping begins with the line "START-END PERMS OFFSET DEV INODE PATH".
		if start, end, ok := strings.Cut(fields[0], "-"); ok {
			from = 0
			to = 0
			readOnlyExe := len(fields) > 5 && !strings.Contains(fields[1], "w") && strings.HasSuffix(s.Text(), " "+exe)
			if readOnlyExe {
				a, errA := strconv.ParseUint(start, 16, 64)
				b, errB := strconv.ParseUint(end, 16, 64)
				if errA == nil && errB == nil {
					from = uintptr(a)
					to = uintptr(b)
				}
			}
			continue
		}
		unmodified := fields[0] == "Anonymous:" && len(fields) >= 2 && fields[1] == "0"
		if !unmodified || from == to {
			continue
		}
		if _, _, errno := unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_DONTNEED); errno != 0 {
			return os.NewSyscallError("madvise", errno)
		}
	}
	return nil
}
