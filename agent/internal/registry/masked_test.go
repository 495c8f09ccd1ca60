package registry

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/peerhq/peer/agent/api"
)

const (
	realURL   = "http://127.0.0.1/health?token=s3cret"
	maskedURL = "http://127.0.0.1/health?token=(redacted)"
)

func webWithChecks(urls ...string) api.Registration {
	reg := api.Registration{ID: "w", Port: 80}
	for _, url := range urls {
		reg.Checks = append(reg.Checks, api.ServiceCheck{HTTP: url})
	}
	return reg
}

func expectCheckURLs(t *testing.T, r *Registry, want ...string) {
	t.Helper()
	s, _ := r.Service("w")
	var got []string
	for _, k := range s.Checks {
		got = append(got, k.HTTP)
	}
	if !slices.Equal(got, want) {
		t.Errorf("URLs of the checks = %q, want %q", got, want)
	}
}

func TestOnlyReplacingAURLWithItsMaskedFormIsRefused(t *testing.T) {
	const (
		plainURL   = "http://127.0.0.1/ready"
		rotatedURL = "http://127.0.0.1/health?token=other"
	)
	for _, tt := range []struct {
		name      string
		old, next []string
		refused   bool
	}{
		{"the only check", []string{realURL}, []string{maskedURL}, true},
		{"reordered checks", []string{plainURL, realURL}, []string{maskedURL, plainURL}, true},
		{"one of two tokens", []string{realURL, rotatedURL}, []string{rotatedURL, maskedURL}, true},
		{"one of two equal checks", []string{realURL, realURL}, []string{realURL, maskedURL}, true},
		{"a new instance", nil, []string{maskedURL}, false},
		{"the same URL", []string{realURL}, []string{realURL}, false},
		{"the same mask", []string{maskedURL}, []string{maskedURL}, false},
		{"a new token", []string{realURL}, []string{rotatedURL}, false},
		{"the token is put back", []string{maskedURL}, []string{realURL}, false},
		{"the mask of another URL", []string{realURL}, []string{maskedURL + "&full=1"}, false},
		{"a mask is added beside the URL", []string{realURL}, []string{realURL, maskedURL}, false},
		{"the URL is removed beside a mask", []string{realURL, maskedURL}, []string{maskedURL}, false},
		{"a parameter that is never masked", []string{plainURL + "?t=1"}, []string{plainURL + "?t=(redacted)"}, false},
	} {
		for route, register := range map[string]func(context.Context, *Registry, api.Registration) error{
			"register": func(ctx context.Context, r *Registry, reg api.Registration) error { return r.Register(ctx, "web", reg) },
			"announce": func(ctx context.Context, r *Registry, reg api.Registration) error { return startHold(ctx, r, reg)() },
		} {
			t.Run(route+"/"+tt.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := openRegistry(t, newDisk())
					if tt.old != nil {
						_ = register(t.Context(), r, webWithChecks(tt.old...))
					}
					expectCheckURLs(t, r, tt.old...)
					err := register(t.Context(), r, webWithChecks(tt.next...))
					if !tt.refused {
						expectCheckURLs(t, r, tt.next...)
						return
					}
					expectCheckURLs(t, r, tt.old...)
					expectResult(t, err, "register the URL with its real value")
					if strings.Contains(fmt.Sprintf("%#v", err), "s3cret") {
						t.Errorf("error = %#v, want it without the token", err)
					}
				})
			})
		}
	}
}

func TestEarlierAnnouncementWithAMaskedURLComesBackIntoForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := openRegistry(t, newDisk())
		first := startHold(t.Context(), r, webWithChecks(maskedURL))
		expectResult(t, first(), "still held")
		process, crash := context.WithCancel(t.Context())
		expectResult(t, startHold(process, r, webWithChecks(realURL))(), "still held")
		crash()
		expectResult(t, first(), "still held")
		expectCheckURLs(t, r, maskedURL)
	})
}

func TestReloadAcceptsAMaskedURL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := openRegistry(t, newDisk(), FromAPI("web", webWithChecks(realURL)))
		expectResult(t, r.Configure(nil, []Service{FromAPI("web", webWithChecks(maskedURL))}), "<nil>")
		expectCheckURLs(t, r, maskedURL)
	})
}
