package secret

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
)

// Mask replaces a secret in a URL. It has no space, so the URL stays valid and fills one column.
const Mask = "(redacted)"

// secretParameter matches a URL parameter whose name suggests a secret. Its group is all but the value.
var secretParameter = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?i)([?&;](?:code|pw|[^=&;]*(?:auth|bearer|cred|hmac|jwt|key|pass|pwd|secret|session|sig|token)[^=&;]*)=)[^&]+`)
})

// MaskParameters masks the values of the parameters whose names suggest a secret. The rest of url
// stays as it was typed.
func MaskParameters(url string) string {
	return secretParameter().ReplaceAllString(url, "${1}"+Mask)
}

// pathAndQuery matches a URL that has more than a slash after its host. Its group is what comes before that.
var pathAndQuery = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?s)^([^/]*//[^/?#]*)(?:/.+|[?#].*)$`) })

// MaskPath masks all of url that follows its host and port. A path can be a secret, and no name shows that.
func MaskPath(url string) string { return pathAndQuery().ReplaceAllString(url, "${1}/"+Mask) }

// QuoteAddress quotes an invalid URL or address for an error, which may end up in a log. It withholds
// one that may have credentials or a query, because there is no telling where those end.
func QuoteAddress(address string) string { return QuotePart(address, address) }

// QuotePart is like QuoteAddress, but quotes only a part of address, such as its port.
func QuotePart(part, address string) string {
	if strings.ContainsAny(address, "@?") {
		return "(value with @ or ?, not shown)"
	}
	return fmt.Sprintf("%.200q", part)
}
