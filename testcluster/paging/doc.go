// Package paging tests what reaches the person on call. It runs agents in virtual time, scrapes them
// as Prometheus would, and has promtool evaluate the shipped alert rules and dashboard tiles on the
// recorded samples. To see which alerts fire in each situation, and when, run:
//
//	PEER_TEST_TIER=full go test ./testcluster/paging -v
//
// It does not cover Alertmanager or Grafana.
package paging
