// Package userstate finds places for the files of an agent whose settings name none: a data directory
// for each of the user's agents, and a gossip key that they all share. `peer alerts` and `peer cron` keep files there too.
//
// It uses no directory that another ordinary user controls, as HOME may be under sudo.
package userstate

import (
	"errors"
	"net/url"
	"os"
	"os/user"
	"path/filepath"
	"slices"
)

// DataDir returns the data directory of the member called name in the cluster with this label. It
// does not create the directory.
func DataDir(name, label string) (string, error) {
	return Dir(url.QueryEscape(name) + "@" + url.QueryEscape(label))
}

// Dir returns the directory with this name among the user's files of peer. It does not create the directory.
func Dir(name string) (string, error) {
	var dirs []string
	for _, home := range stateHomes() {
		dirs = append(dirs, filepath.Join(home, "peer", name))
	}
	if len(dirs) == 0 {
		return "", errors.New("this user has no home directory")
	}
	// supervisord and setpriv change the user but keep root's HOME. If every directory is forbidden,
	// the caller's error names the first.
	permitted := slices.IndexFunc(dirs, func(dir string) bool { return !isForbidden(dir) })
	return dirs[max(permitted, 0)], nil
}

// WritableDir creates Dir(name). For a user without a writable home, such as www-data, it creates a directory that does
// not outlast a reboot.
func WritableDir(name string) (string, error) {
	dir, err := Dir(name)
	if err == nil && os.MkdirAll(dir, 0o700) == nil && !isForbidden(dir) {
		return dir, nil
	}
	for _, parent := range keyDirs() {
		dir = filepath.Join(parent, name)
		if makePrivateDir(parent) == nil && makePrivateDir(dir) == nil {
			return dir, nil
		}
	}
	return "", errors.New("this user can write to no private directory")
}

// stateHomes returns XDG_STATE_HOME and its defaults, in order of preference.
func stateHomes() (dirs []string) {
	usable := func(dir string) bool { return filepath.IsAbs(dir) && !belongsToAnotherUser(dir) }
	if dir := os.Getenv("XDG_STATE_HOME"); usable(dir) {
		dirs = append(dirs, dir)
	}
	if home, _ := os.UserHomeDir(); usable(home) {
		dirs = append(dirs, filepath.Join(home, ".local", "state"))
	}
	if u, err := user.Current(); err == nil && usable(u.HomeDir) { // systemd sets no HOME for root's services
		dirs = append(dirs, filepath.Join(u.HomeDir, ".local", "state"))
	}
	return dirs
}

// CheckWritable creates dir if it is missing, and returns an error if no file can be created in it.
func CheckWritable(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	probe, err := writeTemp(dir, "test")
	if err != nil {
		return err
	}
	return os.Remove(probe)
}

// writeTemp creates a private file with a random name in dir, and returns its path.
func writeTemp(dir, content string) (string, error) {
	f, err := os.CreateTemp(dir, ".peer-")
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(content)
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil {
		_ = os.Remove(f.Name())
	}
	return f.Name(), err
}
