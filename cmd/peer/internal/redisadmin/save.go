package redisadmin

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/redis/go-redis/v9"
)

var errNotRewritten = errors.New("it has not rewritten")

// saveSettings has n save its settings. If its reply proves nothing, the file on this host must have changed.
func saveSettings(ctx context.Context, rdb *redis.Client, n node) error {
	before := n.statConfig()
	if err := send(ctx, rdb, n.saveCommand()); err != nil || !n.hidesFailedSaves() {
		return err
	}
	after := n.statConfig()
	if os.SameFile(before, after) && before.ModTime().Equal(after.ModTime()) {
		return fmt.Errorf("%w %s", errNotRewritten, n.info["config_file"])
	}
	return nil
}

// statConfig returns nil unless this process can see the configuration file of n.
func (n node) statConfig() fs.FileInfo {
	if !n.isLocal {
		return nil
	}
	info, _ := os.Stat(n.info["config_file"])
	return info
}
