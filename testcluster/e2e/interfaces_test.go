package e2e

import (
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/testcluster/memfs"
	"github.com/peerhq/peer/testcluster/memnet"
)

var (
	_ cluster.Network = (*memnet.Host)(nil)
	_ cluster.FS      = (*memfs.FS)(nil)
)
