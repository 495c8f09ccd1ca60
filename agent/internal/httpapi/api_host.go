package httpapi

import "github.com/peerhq/peer/agent/api"

// hostAPI serves the routes that change this host's tags and take it or one of its services out
// of load balancing (draining).
type hostAPI struct{ host HostAdmin }

func (a hostAPI) tags(*request) (any, error) { return a.host.Tags(), nil }

func (a hostAPI) changeTags(r *request) (any, error) {
	const fix = `send {"set":{"KEY":"VALUE"},"unset":["KEY"]}`
	var req api.TagsRequest
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	if len(req.Set)+len(req.Unset) == 0 {
		return nil, badRequest(fix, "the body has no tags to set or unset")
	}
	for _, k := range req.Unset {
		if _, both := req.Set[k]; both {
			return nil, badRequest(fix, "the tag %q is both set and unset", k)
		}
	}
	return a.host.ChangeTags(r.Context(), req)
}

// drain starts or ends draining of a service, or of the whole host if the path names no service.
func (a hostAPI) drain(r *request) (any, error) {
	// Draining is a pointer so that a missing field is an error instead of ending the drain.
	var req struct {
		api.DrainRequest
		Draining *bool `json:"draining"`
	}
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	if req.Draining == nil {
		return nil, badRequest(`send {"draining":true,"reason":"WHY"} or {"draining":false}`, `the body has no field "draining"`)
	}
	req.DrainRequest.Draining = *req.Draining
	return a.host.Drain(r.Context(), r.name(), req.DrainRequest)
}
