package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/peerhq/peer/agent/api"
)

const (
	// joinTimeout bounds a join; it is below writeTimeout.
	joinTimeout = 20 * time.Second
	// maxJoinAddrs bounds the addresses of one join.
	maxJoinAddrs = 64
)

// joinProblem says that no address of a join answered, with the error of each.
type joinProblem struct {
	*api.Problem
	api.JoinResult
}

func (s *Server) serveJoin(w http.ResponseWriter, r *http.Request, _ query) {
	var req api.JoinRequest
	if p := readBody(r, &req); p != nil {
		writeProblem(w, r, p)
		return
	}
	if p := checkAddrs(req.Addrs); p != nil {
		writeProblem(w, r, p)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), joinTimeout)
	defer cancel()
	res := s.agent.Admin.Join(ctx, req.Addrs)
	res.Joined, res.Errors = orEmpty(res.Joined), orEmpty(res.Errors)
	if len(res.Joined) > 0 {
		writeJSON(w, res)
		return
	}
	detail := "none of the addresses answered"
	if len(res.Errors) > 0 {
		detail = res.Errors[0].Addr + ": " + res.Errors[0].Error
		if more := len(res.Errors) - 1; more > 0 {
			detail += fmt.Sprintf(" (and %d more)", more)
		}
	}
	p := api.NewProblem(http.StatusBadGateway, api.KindJoinFailed, detail,
		"check that an agent of the same cluster label and key listens there, and that no firewall is in between")
	writeProblemWith(w, r, p.Status, joinProblem{p, res})
}

func checkAddrs(addrs []string) *api.Problem {
	const fix = `send {"addrs":["HOST:PORT"]}`
	if len(addrs) == 0 {
		return badRequest(fix, "addrs is empty")
	}
	if len(addrs) > maxJoinAddrs {
		return badRequest("send a few; the others are learnt from them", "addrs has %d entries, more than %d", len(addrs), maxJoinAddrs)
	}
	for _, a := range addrs {
		if a == "" || len(a) > 300 || strings.ContainsFunc(a, func(c rune) bool { return unicode.IsSpace(c) || unicode.IsControl(c) }) {
			return badRequest(fix, "%q is not an address", a)
		}
	}
	return nil
}

func (s *Server) serveForget(w http.ResponseWriter, r *http.Request, _ query) {
	if p := readBody(r, &struct{}{}); p != nil {
		writeProblem(w, r, p)
		return
	}
	f, err := s.agent.Admin.Forget(r.PathValue("name"))
	if err != nil {
		writeProblem(w, r, asProblem(err, http.StatusConflict, api.KindNotPossible, "see /v1/members for who is known"))
		return
	}
	writeJSON(w, f)
}

func (s *Server) serveForgetFailed(w http.ResponseWriter, r *http.Request, _ query) {
	if p := readBody(r, &struct{}{}); p != nil {
		writeProblem(w, r, p)
		return
	}
	all := api.Forgotten{Schema: api.SchemaForgotten, Members: []api.ForgottenMember{}}
	for _, m := range s.agent.View.Members().Members {
		if m.State == api.StateAlive || m.State == api.StateSuspect {
			continue
		}
		f, err := s.agent.Admin.Forget(m.Name)
		if err != nil {
			p := asProblem(err, http.StatusConflict, api.KindNotPossible, "ask another agent")
			if p.Kind() == api.KindNoMember || p.Kind() == api.KindLiving { // forgotten meanwhile, or back
				continue
			}
			writeProblem(w, r, p)
			return
		}
		all.Members = append(all.Members, f.Members...)
	}
	writeJSON(w, all)
}

func (s *Server) serveLeave(w http.ResponseWriter, r *http.Request, _ query) {
	if p := readBody(r, &struct{}{}); p != nil {
		writeProblem(w, r, p)
		return
	}
	if err := s.agent.Admin.Leave(); err != nil {
		writeProblem(w, r, asProblem(err, http.StatusConflict, api.KindNotPossible, "see /v1/status for what the agent is doing"))
		return
	}
	w.Header().Set("Connection", "close")
	send(w, "application/json", http.StatusAccepted, encode(map[string]string{"state": "leaving"}))
}

// readBody decodes the body, one JSON value without unknown fields, into v. An empty
// body leaves v unchanged.
func readBody(r *http.Request, v any) *api.Problem {
	raw, _ := io.ReadAll(r.Body) // takeBody has it in memory
	if len(bytes.TrimSpace(raw)) == 0 {
		return nil
	}
	if !utf8.Valid(raw) { // the decoder would silently replace invalid bytes
		return badRequest("send UTF-8", "the body is not UTF-8")
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return badRequest("see /openapi.json for the shape", "the body does not parse: %s", plainJSON(err))
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return badRequest("send one JSON value", "the body has more than one JSON value")
	}
	return nil
}
