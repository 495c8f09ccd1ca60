package checks_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	grpchealth "google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/peerhq/peer/internal/app/checks"
)

// Checks work against grpc-go's health server, configured to require a deadline, an authority and a
// token.
func TestGRPCCheckWorksWithGRPCGoServer(t *testing.T) {
	t.Parallel()
	serve := func(options ...grpc.ServerOption) string {
		srv := grpc.NewServer(append(options, grpc.UnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			if end, has := ctx.Deadline(); !has || time.Until(end) > time.Minute {
				t.Errorf("request deadline = %v, want one within a minute", end)
			}
			if md, _ := metadata.FromIncomingContext(ctx); fmt.Sprint(md[":authority"], md["authorization"]) != "[web] [Bearer a]" {
				return nil, status.Error(codes.Unauthenticated, "")
			}
			return next(ctx, req)
		}))...)
		h := grpchealth.NewServer()
		h.SetServingStatus("shop.Cart", grpc_health_v1.HealthCheckResponse_NOT_SERVING)
		grpc_health_v1.RegisterHealthServer(srv, h)
		l := must(net.Listen("tcp", "127.0.0.1:0"))
		go func() { _ = srv.Serve(l) }()
		t.Cleanup(srv.Stop)
		return l.Addr().String()
	}
	cfg, ca := newCertificate(t, time.Hour, "web")
	plain := serve()
	secure := serve(grpc.Creds(credentials.NewTLS(cfg)))
	token := http.Header{"Authorization": {"Bearer a"}}
	both := http.Header{"Authorization": {"Bearer a"}, "Host": {"web"}}

	expectProbe(t, checks.Spec{GRPC: plain, Header: both}, "passing serving")
	expectProbe(t, checks.Spec{GRPC: plain + "/shop.Cart", Header: both}, "critical not serving")
	expectProbe(t, checks.Spec{GRPC: plain + "/x", Header: both}, `critical the gRPC server does not know the service "x"`)
	expectProbe(t, checks.Spec{GRPC: plain}, "critical", "credentials in the check's header")
	expectProbe(t, checks.Spec{GRPC: plain, GRPCUseTLS: true}, "critical", "TLS")
	expectProbe(t, checks.Spec{GRPC: secure, Header: token, GRPCUseTLS: true, TLSServerName: "web", CAFile: ca}, "passing serving")
	expectProbe(t, checks.Spec{GRPC: secure, Header: both, GRPCUseTLS: true, TLSSkipVerify: true}, "passing serving")
	expectProbe(t, checks.Spec{GRPC: secure, GRPCUseTLS: true, CAFile: ca}, "critical", "set tls_server_name")
	expectProbe(t, checks.Spec{GRPC: secure}, "critical", "set grpc_use_tls")
}
