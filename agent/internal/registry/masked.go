package registry

import (
	"fmt"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/base/secret"
)

// LocalDetails returns the details of a service that are not gossiped, such as its origin and check results, as
// everybody may see them: a check's URL has only its host and port. It returns nil if no service has the key.
func (r *Registry) LocalDetails(key string) *api.LocalService {
	out := r.localDetails(key)
	if out == nil {
		return nil
	}
	for i := range out.Checks {
		out.Checks[i].Target = secret.MaskPath(out.Checks[i].Target)
	}
	if out.Check != nil {
		out.Check.Target = secret.MaskPath(out.Check.Target)
	}
	return out
}

// LocalDetailsFor is LocalDetails for the caller c. The owner of the service called name, and operators, also see the
// paths of its checks.
func (r *Registry) LocalDetailsFor(c access.Caller, name, key string) *api.LocalService {
	h := r.host.Load()
	var recorded *int
	if e := h.find(key); e != nil {
		recorded = e.Owner
	}
	if c.IsOperator() || isOwner(c, h.owner(name, recorded)) {
		return r.localDetails(key)
	}
	return r.LocalDetails(key)
}

// refuseMaskedURL returns an error if s would replace a check's URL in old, which may be nil, with
// the masked form that the agent shows of that URL. The probes would lose their secret. Any other
// URL that contains the mask is accepted, because it may be what the server expects.
//
// It applies to requests only. A reload must accept the same files as a restart, and a holder whose
// definition comes back into force has been accepted before.
func refuseMaskedURL(old *entry, s Service) error {
	if old == nil {
		return nil
	}
	// Checks need not have ids or keep their order, so compare how often each URL occurs.
	added := map[string]int{}
	for _, k := range s.Checks {
		added[k.HTTP]++
	}
	for _, k := range old.Checks {
		added[k.HTTP]--
	}
	for url, n := range added {
		isMasked := added[secret.MaskParameters(url)] > 0 || added[secret.MaskPath(url)] > 0
		if n < 0 && isMasked {
			return fmt.Errorf("a check of the instance %q would lose the secret in its URL, because the new URL has the mask %s in its place: "+
				"register the URL with its real value", text.Clip(s.Key()), secret.Mask)
		}
	}
	return nil
}
