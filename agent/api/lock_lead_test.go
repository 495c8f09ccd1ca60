package api_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

func TestLeadCampaignsAgainUntilTheWorkHasFinished(t *testing.T) {
	withLeaseServer(t, func(t *testing.T, s *leaseServer, c *api.Client) {
		terms := 0
		err := c.Lead(t.Context(), "demo", api.LockOptions{}, func(ctx context.Context, _ uint64) error {
			terms++
			switch terms {
			case 1:
				return errors.New("the work has failed")
			case 2:
				s.lost.Store(true)
				<-ctx.Done()
				s.lost.Store(false)
			}
			return nil
		})
		if err != nil || terms != 3 {
			t.Errorf("Lead = %v after %d terms, want nil after a failure, a lost lock and a success", err, terms)
		}
	})
}

func TestLeadOutlastsAnAbsentAgentAndReleasesWhenCancelled(t *testing.T) {
	withLeaseServer(t, func(t *testing.T, s *leaseServer, c *api.Client) {
		s.down.Store(true)
		time.AfterFunc(time.Hour, func() { s.down.Store(false) })
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		err := c.Lead(ctx, "demo", api.LockOptions{}, func(ctx context.Context, _ uint64) error {
			cancel()
			return ctx.Err()
		})
		if err != nil || len(s.releases) != 1 {
			t.Errorf("Lead = %v with %d releases, want nil and 1 release", err, len(s.releases))
		}
	})
}

func TestLeadSendsItsRoleAndReturnsAnInvalidRequest(t *testing.T) {
	sent := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body api.LockRequest
		_ = json.NewDecoder(r.Body).Decode(&body)
		select {
		case sent <- r.Header.Get(api.RoleHeader) + ", " + body.Command:
		default:
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusBadRequest)
		_ = json.NewEncoder(w).Encode(api.KindBadRequest.Problem("the name is invalid", ""))
	}))
	defer server.Close()
	c, err := api.NewClient(server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	err = c.Lead(ctx, "demo", api.LockOptions{Command: "scheduler"}, mustNotRun)
	if p, ok := errors.AsType[*api.Problem](err); !ok || p.Kind() != api.KindBadRequest {
		t.Fatalf("Lead = %v, want the agent's refusal", err)
	}
	if got, want := <-sent, "fixed_leader, scheduler"; got != want {
		t.Errorf("role and command = %q, want %q", got, want)
	}
}
