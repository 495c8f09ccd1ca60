package grpcresolver_test

import (
	"context"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/agent/balance/grpcresolver" // registers peer://
)

// A gRPC client that discovers its servers through the agent.
func Example() {
	addr, stop := grpcServer()
	defer stop()

	// Use peer:///greeter if the local agent listens on its default address.
	conn, err := grpc.NewClient("peer://"+addr+"/greeter",
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig":[{"round_robin":{}}]}`),
		grpc.WithContextDialer(grpcresolver.Dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer conn.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	client := healthpb.NewHealthClient(conn)
	resp, err := client.Check(ctx, &healthpb.HealthCheckRequest{}, grpc.WaitForReady(true))
	fmt.Println(resp.GetStatus(), err)
	// Output:
	// SERVING <nil>
}

// Create your own resolver to use settings that a target string cannot express.
func ExampleNew() {
	addr, stop := grpcServer()
	defer stop()

	resolver := grpcresolver.New(balance.Config{Agent: addr, Subset: 5}) // at most five connections
	conn, err := grpc.NewClient(grpcresolver.Scheme+":///greeter",
		grpc.WithResolvers(resolver),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig":[{"round_robin":{}}]}`), // gRPC's default uses one instance
		grpc.WithContextDialer(grpcresolver.Dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer conn.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	resp, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{}, grpc.WaitForReady(true))
	fmt.Println(resp.GetStatus(), err)
	// Output:
	// SERVING <nil>
}

// grpcServer starts a gRPC server and an agent, and returns the agent's HTTP address.
func grpcServer() (agentAddr string, stop func()) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	s := grpc.NewServer()
	healthpb.RegisterHealthServer(s, health.NewServer())
	go func() { _ = s.Serve(l) }()

	cfg := agent.DefaultConfig()
	cfg.Name = "anna"
	cfg.Bind = "127.0.0.1:0"
	cfg.HTTP.Addr = "127.0.0.1:0"
	cfg.Services = []agent.ServiceConfig{{Name: "greeter", Port: uint16(l.Addr().(*net.TCPAddr).Port)}}
	a, err := agent.Start(cfg)
	if err != nil {
		panic(err)
	}
	return a.HTTPAddr(), func() {
		_ = a.Stop(context.Background())
		s.Stop()
	}
}
