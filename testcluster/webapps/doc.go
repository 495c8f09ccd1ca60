// Package webapps tests cmd/peer/examples/web, unchanged, under gunicorn and pm2 on three hosts. It
// also restarts the agents and Redis under a job queue, DNS lookups and the nginx example.
//
// The package contains only tests, which need root and PEER_TEST_TIER=full.
package webapps
