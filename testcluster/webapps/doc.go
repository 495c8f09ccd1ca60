// Package webapps tests cmd/peer/examples/web, unchanged, under gunicorn and pm2 on three hosts. It
// contains only tests, which need root and PEER_TEST_TIER=full.
package webapps
