package secret

import (
	"os"
	"path/filepath"
	"strings"
)

// isSecretMount reports whether the file at path looks like a secret that a container runtime has
// mounted: it is a mount point itself, or lies on a read-only in-memory file system. The result is
// always false outside Linux.
func isSecretMount(path string) bool {
	table, _ := os.ReadFile("/proc/self/mountinfo")
	path, _ = filepath.Abs(path)
	path, err := filepath.EvalSymlinks(path)
	return err == nil && isSecretMountIn(string(table), path)
}

// isSecretMountIn implements isSecretMount for a path without symbolic links, given a mount table
// in the format of proc_pid_mountinfo(5).
func isSecretMountIn(table, path string) (isSecret bool) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	deepest := ""
	for line := range strings.Lines(table) {
		mount, fileSystem, _ := strings.Cut(line, " - ")
		fields := strings.Fields(mount)
		if len(fields) < 6 {
			continue
		}
		point := strings.TrimSuffix(unescape.Replace(fields[4]), "/") + "/"
		if !strings.HasPrefix(path+"/", point) || len(point) < len(deepest) {
			continue
		}
		deepest = point // at the same mount point, a later mount hides an earlier one
		inMemory := strings.HasPrefix(fileSystem, "tmpfs ") || strings.HasPrefix(fileSystem, "ramfs ")
		readOnlyInMemory := inMemory && strings.HasPrefix(fields[5], "ro")
		isMountPoint := point == path+"/"
		isSecret = isMountPoint || readOnlyInMemory
	}
	return isSecret
}
