package registry

import (
	"fmt"

	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/base/secret"
)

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
		if n < 0 && added[secret.MaskParameters(url)] > 0 {
			return fmt.Errorf("a check of the instance %q would lose the secret in its URL, because the new URL has the mask %s in its place: "+
				"register the URL with its real value", text.Clip(s.Key()), secret.Mask)
		}
	}
	return nil
}
