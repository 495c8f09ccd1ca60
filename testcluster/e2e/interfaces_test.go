package e2e

import (
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memfs"
	"github.com/peerhq/peer/internal/testkit/memnet"
)

var (
	_ cluster.Network = (*memnet.Host)(nil)
	_ cluster.FS      = (*memfs.FS)(nil)
)
