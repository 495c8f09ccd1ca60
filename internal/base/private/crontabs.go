package private

import "time"

// CrontabGap is the longest time between two calls of a `peer cron` that is running. It allows for a reboot.
const CrontabGap = 5 * time.Minute

// A CrontabIndex says which texts `peer cron` has declared, when, and on which hosts. A text is named by its digest. All
// times are by the Redis server's clock.
type CrontabIndex struct {
	Now       time.Time
	Spans     []CrontabSpan        // sorted by Last
	Hosts     []CrontabHost        // sorted by Last
	Forgotten map[string]time.Time // when an operator last forgot each job
}

// A CrontabSpan is a time in which some host has declared a text again and again, with no gap longer than CrontabGap.
type CrontabSpan struct {
	Digest      string
	First, Last time.Time
}

// A CrontabHost is the last declaration of one file of a host.
type CrontabHost struct {
	Node   string
	Digest string
	Last   time.Time
}
