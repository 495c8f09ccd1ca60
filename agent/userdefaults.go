package agent

import (
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/registry"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/userstate"
)

// noDataDir is the value of data_dir that stores nothing.
const noDataDir = "none"

// configuredDataDir returns the directory that the settings name, or "". Only there are members
// remembered: in a default directory, those of an earlier trial would keep a lone agent from
// becoming ready.
func (c Config) configuredDataDir() string {
	if c.DataDir == noDataDir {
		return ""
	}
	return c.DataDir
}

// chooseDataDir returns the directory for the registrations, tags and drains, or "".
func (c Config) chooseDataDir(logger hclog.Logger) string {
	if c.DataDir != "" || !c.UserDefaults {
		return c.configuredDataDir()
	}
	dir, err := userstate.DataDir(c.Name, c.Cluster)
	if err == nil && !registry.HasState(dir) { // a disk that has filled up must not undo a drain
		err = userstate.CheckWritable(dir)
	}
	if err != nil {
		logger.Warn("failed to create the default data dir; services, tags and drains will not survive a restart",
			"err", text.OneLine(err), "fix", "pass --data-dir DIR, or --data-dir none")
		return ""
	}
	return dir
}

// wantsLoopbackKey reports whether gossip would otherwise be open to every user of this host.
func (c Config) wantsLoopbackKey() bool { return c.EncryptFile == "" && !c.Insecure }

// loopbackKey returns the user's own gossip key, or nil if the agent does not need it.
func (c Config) loopbackKey(logger hclog.Logger) []byte {
	if !c.UserDefaults || !c.wantsLoopbackKey() {
		return nil
	}
	key, err := userstate.KeyFormat{New: cluster.NewKey, Read: cluster.ReadKeyFile}.Key()
	if err != nil {
		logger.Warn("failed to store this user's gossip key; no other agent can join this one",
			"err", text.OneLine(err), "fix", "give the agents a key with --encrypt-file")
	}
	return key
}

// hasUsedDefaultDir reports whether an agent has run in dir, the data dir that c has chosen by default. Members are not
// remembered there, so only the memory of the rotation shows it.
func (c Config) hasUsedDefaultDir(dir string) bool {
	if c.DataDir != "" || dir == "" {
		return false
	}
	_, err := os.Stat(filepath.Join(dir, "rotation.json"))
	return err == nil
}
