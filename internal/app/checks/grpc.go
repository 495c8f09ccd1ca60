package checks

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// The gRPC health protocol is one call with one string, answered by one number. It is
// implemented here on the HTTP/2 of net/http, so that the agent does not depend on gRPC.
// https://github.com/grpc/grpc/blob/master/doc/health-checking.md

// grpcFrame returns msg as one gRPC message, uncompressed.
func grpcFrame(msg []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(msg))), msg...)
}

// maxReply bounds how much of a response is read, in bytes. A valid response has only a few.
const maxReply = 1 << 10

// probeGRPC calls grpc.health.v1.Health/Check on the target.
func (c *Checker) probeGRPC(ctx context.Context, s Spec) (res result, err error) {
	hostport, service, _ := strings.Cut(s.GRPC, "/")
	var msg []byte // HealthCheckRequest{service}
	if service != "" {
		msg = protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), service)
	}
	u := &url.URL{Scheme: "http", Host: hostport, Path: "/grpc.health.v1.Health/Check"}
	if s.GRPCUseTLS {
		u.Scheme = "https"
	}
	req := s.newRequest(ctx, http.MethodPost, u, http.Header{})
	if net.ParseIP(s.TLSServerName) == nil {
		req.Host = cmp.Or(req.Host, s.TLSServerName) // the authority, as gRPC's own clients send it
	}
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set("Te", "trailers")
	req.Header.Set("Grpc-Timeout", fmt.Sprintf("%dm", s.Timeout.Milliseconds()))
	req.Body = io.NopCloser(bytes.NewReader(grpcFrame(msg)))
	err = c.send(s, req, func(resp *http.Response) error {
		body, err := io.ReadAll(io.LimitReader(resp.Body, maxReply+1))
		res = grpcHealth(resp, body, service)
		return err
	})
	return res, err
}

// grpcHealth converts the response to a check of service into a result.
func grpcHealth(resp *http.Response, body []byte, service string) result {
	switch {
	case resp.StatusCode != http.StatusOK:
		output := fmt.Sprintf("the target is not a gRPC server, or a proxy cannot reach it: it answers HTTP %d", resp.StatusCode)
		return result{Critical, httpCause(resp.StatusCode), output}
	case len(body) > maxReply || !strings.HasPrefix(resp.Header.Get("Content-Type"), "application/grpc"):
		return result{Critical, causeProtocol, "the target is not a gRPC server"}
	}
	status := resp.Trailer.Get("Grpc-Status")
	if status == "" {
		status = resp.Header.Get("Grpc-Status") // a trailers-only response
	}
	switch code, err := strconv.ParseUint(status, 10, 8); {
	case err != nil:
		return result{Critical, causeProtocol, "the target is not a gRPC server"}
	case code == 5: // NOT_FOUND
		return result{Critical, causeGRPC, fmt.Sprintf("the gRPC server does not know the service %q", service)}
	case code == 12: // UNIMPLEMENTED
		return result{Critical, causeGRPC, "the gRPC server has no health service"}
	case code == 7, code == 16: // PERMISSION_DENIED, UNAUTHENTICATED
		return result{Critical, causeGRPC, fmt.Sprintf("the gRPC server answers with status %d: set its credentials in the check's header field", code)}
	case code != 0:
		return result{Critical, causeGRPC, fmt.Sprintf("the gRPC server answers with status %d", code)}
	}
	switch n, ok := servingStatus(body); {
	case !ok:
		return result{Critical, causeProtocol, "the target is not a gRPC health service"}
	case n == 1: // SERVING
		return result{health: Passing, output: "serving"}
	case n == 2: // NOT_SERVING
		return result{Critical, causeNotServing, "not serving"}
	default:
		return result{Critical, causeNotServing, fmt.Sprintf("serving status %d", n)}
	}
}

// servingStatus decodes a HealthCheckResponse, whose field 1 is an enumeration. It returns
// false if b is no such message.
func servingStatus(b []byte) (uint64, bool) {
	const prefixLen = 5 // a compression flag, and the length of the message in four bytes
	if len(b) < prefixLen || b[0] != 0 {
		return 0, false
	}
	length := binary.BigEndian.Uint32(b[1:prefixLen])
	b = b[prefixLen:]
	if uint64(length) != uint64(len(b)) {
		return 0, false
	}
	var status uint64
	for len(b) > 0 {
		field, kind, n := protowire.ConsumeField(b)
		wrongType := field == 1 && kind != protowire.VarintType
		if n < 0 || wrongType {
			return 0, false
		}
		if field == 1 { // later versions of the protocol may add other fields
			_, _, tagLen := protowire.ConsumeTag(b)
			status, _ = protowire.ConsumeVarint(b[tagLen:])
		}
		b = b[n:]
	}
	return status, true
}
