package registry

import (
	"maps"
	"sync"
	"time"
)

// A service is in a crash loop after crashLoopLives holds that each ended within shortLife, and
// until it has had no such hold for crashLoopMemory. Released holds count too, because an exception
// usually runs the application's cleanup code.
const (
	shortLife       = 10 * time.Second
	crashLoopLives  = 10
	crashLoopMemory = time.Minute
	// crashLoopPause separates an exit from the next registration. It limits a crash loop to one
	// gossiped change per second, and is well below the clients' request timeouts.
	crashLoopPause = 2 * time.Second
	// maxCrashLoops bounds memory. It is about as many services as a host can announce.
	maxCrashLoops = 1000
)

// crashLoops detects held services that keep exiting. It tracks them by name, because the port and
// the id may differ at each start. The zero value is ready, and safe for concurrent use.
type crashLoops struct {
	mu     sync.Mutex
	byName map[string]shortLives
}

type shortLives struct {
	count   int
	lastEnd time.Time
}

func (s shortLives) isOutdated() bool { return time.Since(s.lastEnd) >= crashLoopMemory }

func (s shortLives) isLoop() bool { return s.count >= crashLoopLives && !s.isOutdated() }

// recordShortLife counts a hold that has just ended, and reports whether it begins a crash loop.
func (c *crashLoops) recordShortLife(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byName == nil {
		c.byName = map[string]shortLives{}
	}
	maps.DeleteFunc(c.byName, func(_ string, s shortLives) bool { return s.isOutdated() })
	count := c.byName[name].count + 1
	if count > 1 || len(c.byName) < maxCrashLoops {
		c.byName[name] = shortLives{count, time.Now()}
	}
	return count == crashLoopLives
}

func (c *crashLoops) contains(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byName[name].isLoop()
}

// pause returns how long a registration of the service has to wait.
func (c *crashLoops) pause(name string) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	lives := c.byName[name]
	if !lives.isLoop() {
		return 0
	}
	return max(crashLoopPause-time.Since(lives.lastEnd), 0)
}

// isCrashLooping reports whether the instance with that key is held, or was, by a service in a
// crash loop.
func (r *Registry) isCrashLooping(key string) bool {
	e := r.host.Load().find(key)
	return e != nil && e.hold != nil && r.crashLoops.contains(e.Name)
}
