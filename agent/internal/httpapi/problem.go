package httpapi

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/spell"
)

// badRequest returns a 400 problem for an invalid parameter or body. fix tells the client how to
// correct the request.
func badRequest(fix, format string, args ...any) error {
	return api.KindBadRequest.Problem(fmt.Sprintf(format, args...), fix)
}

// ensureProblem returns err unchanged if it is nil or wraps an *api.Problem. Otherwise it
// converts err to a problem of the given kind.
func ensureProblem(err error, kind api.Kind, fix string) error {
	if err == nil || errors.As(err, new(*api.Problem)) {
		return err
	}
	return kind.Problem(err.Error(), fix)
}

// toProblem returns the *api.Problem that err wraps, an internal-error problem for any other
// error, and nil for nil.
func toProblem(err error) *api.Problem {
	p, _ := errors.AsType[*api.Problem](ensureProblem(err, api.KindInternal, "see the agent's log"))
	return p
}

// writeProblem sends err as an application/problem+json response.
func writeProblem(w http.ResponseWriter, err error) {
	p := toProblem(err)
	var doc any = p
	if joinErr, ok := errors.AsType[joinProblem](err); ok {
		doc = joinErr
	}
	status := p.Status
	if status < 400 || status > 599 { // a problem with a wrong status must not look like success
		status = http.StatusInternalServerError
	}
	rawResponse{status, "application/problem+json", encodeJSON(doc)}.write(w)
}

// suggest returns "did you mean ...?" with the entry of names that is closest to name, or
// fallback if none is close.
func suggest(name string, names []string, fallback string) string {
	if near := spell.Nearest(name, names); near != "" {
		return fmt.Sprintf("did you mean %q?", near)
	}
	return fallback
}
