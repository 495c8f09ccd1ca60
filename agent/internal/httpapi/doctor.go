package httpapi

import (
	"context"
	"net/http"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// doctorTimeout is below writeTimeout.
const doctorTimeout = 28 * time.Second

// Doctor diagnoses the cluster.
type Doctor interface {
	// Diagnose checks everything, or only the members called name. If there is none, the
	// error is a problem of kind api.KindNoMember.
	Diagnose(ctx context.Context, name string) (api.Diagnosis, error)
}

func (s *Server) serveDoctor(w http.ResponseWriter, r *http.Request, q query) {
	name, p := q.one("name")
	if p != nil {
		writeProblem(w, r, p)
		return
	}
	back, ok := Waiting(r) // for its turn, and for other members
	if !ok {
		writeProblem(w, r, api.NewProblem(http.StatusServiceUnavailable, api.KindTooManyStreams, "too many requests wait already", "ask again later, or raise http.read_waiters"))
		return
	}
	defer back()
	ctx, cancel := context.WithTimeout(r.Context(), doctorTimeout)
	defer cancel()
	d, err := s.agent.Doctor.Diagnose(ctx, name)
	if err != nil {
		writeProblem(w, r, asProblem(err, http.StatusServiceUnavailable, api.KindStopping, "ask again"))
		return
	}
	d.Schema = api.SchemaDoctor
	d.Findings, d.Notes, d.Members = orEmpty(d.Findings), orEmpty(d.Notes), orEmpty(d.Members)
	for i := range d.Members {
		if s := d.Members[i].Status; s != nil {
			tidy := tidyStatus(*s)
			d.Members[i].Status = &tidy
		}
	}
	if d.Redis != nil {
		d.Redis.Facts = orEmptyMap(d.Redis.Facts)
	}
	writeJSON(w, d)
}
