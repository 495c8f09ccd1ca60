package httpapi

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/spell"
)

// badRequest returns the error for an invalid parameter or body.
func badRequest(fix, format string, args ...any) error {
	return api.KindBadRequest.Problem(fmt.Sprintf(format, args...), fix)
}

// ensureProblem returns err if it is nil or wraps a problem, else a problem of that kind.
func ensureProblem(err error, kind api.Kind, fix string) error {
	if err == nil || errors.As(err, new(*api.Problem)) {
		return err
	}
	return kind.Problem(err.Error(), fix)
}

// toProblem returns the problem that err wraps, an internal one for any other error, and nil
// for nil.
func toProblem(err error) *api.Problem {
	p, _ := errors.AsType[*api.Problem](ensureProblem(err, api.KindInternal, "see the agent's log"))
	return p
}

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

// suggest returns a fix that names the one of names nearest to name, or else otherwise.
func suggest(name string, names []string, fallback string) string {
	if near := spell.Nearest(name, names); near != "" {
		return fmt.Sprintf("did you mean %q?", near)
	}
	return fallback
}
