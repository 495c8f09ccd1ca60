package httpapi

import (
	"fmt"
	"net"
	"net/http"
	"strconv"

	"github.com/peerhq/peer/agent/api"
)

// nextAPI serves the load-balancing routes: /v1/next selects the peers (members or service
// instances) to which a client should send its next requests, and clients report the results of
// their requests to those peers.
type nextAPI struct{ picker Picker }

func (a nextAPI) pick(r *request) (any, error) {
	nq := r.query.nextQuery()
	text := wantsText(r)
	if r.query.err != nil {
		return nil, r.query.err
	}
	next, err := a.picker.Next(nq)
	if err != nil {
		return nil, err
	}
	// With ?explain an empty result is not an error: the response explains why it is empty.
	if len(next.Peers) == 0 && !nq.Explain {
		return nil, api.KindNoPeers.Problem("there is no live peer to pick", "see /v1/members for the members known here and why they are not live")
	}
	if !text {
		return normalizeNext(next), nil
	}
	var lines []byte
	for _, p := range next.Peers {
		lines = fmt.Appendln(lines, net.JoinHostPort(p.Addr, strconv.Itoa(int(p.Port))))
	}
	return rawResponse{http.StatusOK, typeText, lines}, nil
}

// maxCount is the maximum number of peers that one request may ask for.
const maxCount = 1000

// nextQuery parses the parameters of /v1/next.
func (q *query) nextQuery() NextQuery {
	n := NextQuery{
		Service: q.single("service"), Policy: api.Policy(q.single("policy")), Key: q.single("key"), Tags: q.tags(),
		ServiceTags: q.Values["service_tag"], Exclude: q.Values["exclude"], Explain: q.boolean("explain"),
	}
	count := q.number("count", 1)
	if count < 1 || count > maxCount {
		q.fail(fmt.Sprintf("use a count from 1 to %d", maxCount), "count %d is out of range", count)
	}
	n.Count = int(count)
	return n
}

// wantsText reports whether the client wants HOST:PORT lines instead of JSON. ?format takes
// precedence over the Accept header.
func wantsText(r *request) bool {
	switch format := r.query.single("format"); format {
	case "text", "json":
		return format == "text"
	case "":
	default:
		r.query.fail("use format=text or format=json", "%q is not a format", format)
	}
	return r.prefers([]string{"text/plain"}, typeJSON)
}

// report records the result of one request to a peer.
func (a nextAPI) report(r *request) (any, error) {
	// OK is a pointer so that a missing field is an error instead of counting as a failure.
	var req struct {
		api.NextReport
		OK *bool `json:"ok"`
	}
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	if req.OK == nil || req.Name == "" {
		return nil, badRequest(`send {"name":"NAME","service":"SERVICE","ok":true,"latency_ms":12}`, `the body needs the fields "name" and "ok"`)
	}
	req.NextReport.OK = *req.OK
	return emptyResponse, a.picker.Report(req.NextReport)
}

// reportOutcomes records the results of many requests to the instances of one service.
func (a nextAPI) reportOutcomes(r *request) (any, error) {
	var req api.Outcomes
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	return emptyResponse, a.picker.ReportOutcomes(r.name(), req)
}
