package cli

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/base/hint"
)

func keygenCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "keygen",
		Synopsis: "[-o FILE]",
		Summary:  "create a gossip key",
		Description: `
Creates a random 32-byte key, encoded in base64. Copy it to all hosts of the cluster, into a
file that only the agent's user can read, and pass that file with --encrypt-file. Without a
key anybody on the network can read and forge the gossip.

With -o it writes the key to a new file with mode 0600. An existing file is never
overwritten. When run as root, the command gives the file the same owner as its directory.
For /var/lib/peer, that is the user of the packaged agent, which updates the file when the
key changes.`,
		Examples: `
			# in the current directory
			peer keygen -o gossip.key
			# as root, on a host with the package, which creates that directory
			peer keygen -o /var/lib/peer/gossip.key`,
		Page:  "keys",
		Flags: []cmdline.Flag{{Name: "output", Kind: cmdline.Path, Alias: "o", Usage: "write the key to the new `FILE`; - is standard output"}},
		Run: action(func(inv *invocation) error {
			key, err := cluster.NewKey(rand.Reader)
			if err != nil {
				return err
			}
			line := key + "\n"
			if !inv.IsSet("output") || inv.Flag("output") == "-" {
				_, err := fmt.Fprint(inv.Stdout, line)
				return err
			}
			path := inv.Flag("output")
			if path == "" {
				return exit.Usagef("the name of the file is empty")
			}
			if err := writeNewFile(path, line, 0o600); err != nil {
				return err
			}
			inv.Note("key written to %s; copy it to every host and start the agents with %s", path, hint.Line("--encrypt-file %v", path))
			return nil
		}),
	}
}

// writeNewFile creates a file with content. It refuses to overwrite one, and removes the file
// after an error.
func writeNewFile(path, content string, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists and is not overwritten; choose another name or remove it first", path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w; create the directory %s first, or choose another path", err, filepath.Dir(path))
	}
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w; run this as a user who may write to the directory, or choose another path", err)
	}
	if err != nil {
		return err
	}
	err = chownToDirOwner(filepath.Dir(path), f)
	if err == nil {
		_, err = f.WriteString(content)
	}
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		os.Remove(path)
	}
	return err
}
