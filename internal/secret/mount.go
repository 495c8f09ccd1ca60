package secret

import (
	"os"
	"path/filepath"
	"strings"
)

// isSecretMount reports whether a container runtime has mounted the file at path. Only Linux tells.
func isSecretMount(path string) bool {
	table, _ := os.ReadFile("/proc/self/mountinfo")
	path, _ = filepath.Abs(path)
	path, err := filepath.EvalSymlinks(path)
	return err == nil && isSecretMountIn(string(table), path)
}

// isSecretMountIn is mounted for a table as proc_pid_mountinfo(5) describes it, and a path without
// links.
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
		deepest = point // of two at one point the later one covers the earlier
		inMemory := strings.HasPrefix(fileSystem, "tmpfs ") || strings.HasPrefix(fileSystem, "ramfs ")
		isSecret = point == path+"/" || inMemory && strings.HasPrefix(fields[5], "ro")
	}
	return isSecret
}
