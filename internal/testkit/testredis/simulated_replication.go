package testredis

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/alicebob/miniredis/v2/server"
)

// Replication is what a Simulated server reports about its replicas. It copies no data.
type Replication struct {
	id, replicas atomic.Int64
}

// Replicate makes r answer INFO and WAIT as a primary with that many replicas, until it is restarted.
func (r *Simulated) Replicate(replicas int) *Replication {
	repl := &Replication{}
	repl.SetReplicas(replicas)
	r.mini.Server().SetPreHook(repl.answer)
	return repl
}

// SetReplicas sets the number of replicas, all of which confirm every write at once.
func (r *Replication) SetReplicas(n int) { r.replicas.Store(int64(n)) }

// Promote changes the replication id, so that the server looks like a promoted replica with all data.
func (r *Replication) Promote() { r.id.Add(1) }

func (r *Replication) answer(c *server.Peer, command string, args ...string) (answered bool) {
	replicas := int(r.replicas.Load())
	switch command {
	case "INFO":
		var info strings.Builder
		fmt.Fprintf(&info, "role:master\r\nconnected_slaves:%d\r\nmaster_replid:%040x\r\n", replicas, r.id.Load())
		for i := range replicas {
			fmt.Fprintf(&info, "slave%d:ip=10.1.1.%d,port=6379,state=online,offset=1,lag=0\r\n", i, i+1)
		}
		c.WriteBulk(info.String())
	case "WAIT":
		wanted, _ := strconv.Atoi(args[0])
		timeoutMS, _ := strconv.Atoi(args[1])
		if replicas < wanted {
			c.Flush() // as Redis does, send the replies to the pipeline's earlier commands
			time.Sleep(time.Duration(timeoutMS) * time.Millisecond)
		}
		c.WriteInt(replicas)
	default:
		return false
	}
	return true
}
