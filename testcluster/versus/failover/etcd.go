//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

// etcdServerEnv passes the path of etcd's server to the process in the namespaces.
const etcdServerEnv = "VERSUS_ETCD_SERVER"

// buildEtcd builds the server at the version in go.mod. That may need the network, which the namespaces
// lack.
func buildEtcd() error {
	build := exec.Command("go", "tool", "-n", "go.etcd.io/etcd/server/v3")
	build.Stderr = os.Stderr
	path, err := build.Output()
	if err != nil {
		return fmt.Errorf("build etcd: %w; run this command in testcluster/versus", err)
	}
	return os.Setenv(etcdServerEnv, strings.TrimSpace(string(path)))
}

// startEtcd starts an etcd server on each host, with the default timing. It returns the host of their
// Raft leader.
func (s *site) startEtcd() (leader int) {
	var members []string
	for host := range hostCount {
		members = append(members, fmt.Sprintf("%s=http://%s:2380", s.name(host), s.ip(host)))
	}
	for host := range hostCount {
		s.start(host, fmt.Sprintf("exec %[1]s --name %[2]s --initial-cluster %[3]s --log-level error "+
			"--listen-peer-urls http://%[4]s:2380 --initial-advertise-peer-urls http://%[4]s:2380 "+
			"--listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://%[4]s:2379",
			os.Getenv(etcdServerEnv), s.name(host), strings.Join(members, ","), s.ip(host)))
	}
	s.await("etcd's leader", func() bool {
		for leader = range hostCount {
			if isEtcdLeader(s.ip(leader)) {
				return true
			}
		}
		return false
	})
	return leader
}

func dialEtcd(ip string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: []string{ip + ":2379"}, Logger: zap.NewNop()})
}

func isEtcdLeader(ip string) bool {
	client, err := dialEtcd(ip)
	if err != nil {
		return false
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	status, err := client.Status(ctx, client.Endpoints()[0])
	return err == nil && status.Leader == status.Header.MemberId
}

// etcdPair uses one session for all locks, which leaves two writes for each. The session lasts an hour,
// so that no fault ends it.
func (s *site) etcdPair(host int) pair {
	var session *concurrency.Session
	s.do(func() error {
		client, err := dialEtcd(s.ip(host))
		if err != nil {
			return err
		}
		s.clients = append(s.clients, client)
		session, err = concurrency.NewSession(client, concurrency.WithTTL(int(time.Hour.Seconds())))
		return err
	})
	return func(ctx context.Context, key string) error {
		mutex := concurrency.NewMutex(session, key)
		if err := mutex.Lock(ctx); err != nil {
			return err
		}
		return mutex.Unlock(ctx)
	}
}

// leadWithEtcd waits for the leader's lock on this host's server, and runs command until the session ends.
// `etcdctl lock` would keep it running. After SIGTERM, it kills command and releases the lock.
func leadWithEtcd(command []string) error {
	client, err := dialEtcd("127.0.0.1")
	if err != nil {
		return err
	}
	defer client.Close()
	session, err := concurrency.NewSession(client, concurrency.WithTTL(int(ttl.Seconds())))
	if err != nil {
		return err
	}
	if err := concurrency.NewMutex(session, "job").Lock(session.Ctx()); err != nil {
		return errors.Join(err, session.Close())
	}
	ctx, stop := signal.NotifyContext(session.Ctx(), syscall.SIGTERM)
	defer stop()
	return errors.Join(exec.CommandContext(ctx, command[0], command[1:]...).Run(), session.Close())
}
