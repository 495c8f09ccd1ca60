package checks

import (
	"bytes"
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

// frame is one gRPC message, uncompressed.
type frame []byte

func (f frame) reader() io.Reader {
	b := make([]byte, 5, 5+len(f))
	binary.BigEndian.PutUint32(b[1:], uint32(len(f)))
	return bytes.NewReader(append(b, f...))
}

// maxReply bounds how much of an answer is read, in bytes. A right one has a few.
const maxReply = 1 << 10

func (c *Checker) probeGRPC(ctx context.Context, target string) (health, output string) {
	hostport, service, _ := strings.Cut(target, "/")
	var msg frame // HealthCheckRequest{service}: field 1, a string of at most 200 bytes
	if service != "" {
		msg = append(binary.AppendUvarint(frame{1<<3 | 2}, uint64(len(service))), service...)
	}
	dial, hangUp := c.dialOnce(ctx)
	defer hangUp()
	t := &http.Transport{DialContext: dial, DisableCompression: true, MaxResponseHeaderBytes: maxHeader, Protocols: new(http.Protocols)}
	t.Protocols.SetUnencryptedHTTP2(true)
	u := url.URL{Scheme: "http", Host: hostport, Path: "/grpc.health.v1.Health/Check"}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, u.String(), msg.reader())
	if err != nil {
		return Critical, "the target is not a valid address"
	}
	req.Header.Set("User-Agent", "peer-check")
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set("Te", "trailers")
	resp, err := t.RoundTrip(req)
	if err != nil {
		return Critical, why(err)
	}
	defer resp.Body.Close()
	return grpcHealth(resp, service)
}

// grpcHealth reads the answer to a check of service.
func grpcHealth(resp *http.Response, service string) (health, output string) {
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxReply+1))
	switch {
	case err != nil:
		return Critical, why(err)
	case len(body) > maxReply || resp.StatusCode != http.StatusOK || !strings.HasPrefix(resp.Header.Get("Content-Type"), "application/grpc"):
		return Critical, "the target is not a gRPC server"
	}
	status := resp.Trailer.Get("Grpc-Status")
	if status == "" {
		status = resp.Header.Get("Grpc-Status") // a trailers-only response
	}
	switch code, err := strconv.ParseUint(status, 10, 8); {
	case err != nil:
		return Critical, "the target is not a gRPC server"
	case code == 5: // NOT_FOUND
		return Critical, fmt.Sprintf("the gRPC server does not know the service %q", service)
	case code == 12: // UNIMPLEMENTED
		return Critical, "the gRPC server has no health service"
	case code != 0:
		return Critical, fmt.Sprintf("the gRPC server answers with status %d", code)
	}
	switch n, ok := servingStatus(body); {
	case !ok:
		return Critical, "the target is not a gRPC health service"
	case n == 1: // SERVING
		return Passing, "serving"
	case n == 2: // NOT_SERVING
		return Critical, "not serving"
	default:
		return Critical, fmt.Sprintf("serving status %d", n)
	}
}

// servingStatus decodes a HealthCheckResponse, whose field 1 is an enumeration. It returns
// false if b is no such message.
func servingStatus(b []byte) (uint64, bool) {
	if len(b) < 5 || b[0] != 0 || uint64(binary.BigEndian.Uint32(b[1:5])) != uint64(len(b)-5) {
		return 0, false
	}
	b = b[5:]
	var status uint64
	for len(b) > 0 {
		field, kind, n := protowire.ConsumeField(b)
		if n < 0 || field == 1 && kind != protowire.VarintType {
			return 0, false
		}
		if field == 1 { // later versions may add others
			_, _, tag := protowire.ConsumeTag(b)
			status, _ = protowire.ConsumeVarint(b[tag:])
		}
		b = b[n:]
	}
	return status, true
}

// dialOnce returns a dial function, and hangUp, which ends its dials and closes its
// connections. Without it net/http would go on dialling for a cancelled request, and keep
// its HTTP/2 connection open.
func (c *Checker) dialOnce(ctx context.Context) (dial func(context.Context, string, string) (net.Conn, error), hangUp func()) {
	over, end := context.WithCancel(context.WithoutCancel(ctx))
	return func(_ context.Context, network, addr string) (net.Conn, error) {
		conn, err := c.cfg.Dial(over, network, addr)
		if err == nil {
			context.AfterFunc(over, func() { conn.Close() })
		}
		return conn, err
	}, end
}
