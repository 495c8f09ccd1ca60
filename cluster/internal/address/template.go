package address

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"strings"
	texttemplate "text/template"

	"github.com/hashicorp/go-sockaddr"
	"github.com/hashicorp/go-sockaddr/template"

	"github.com/peerhq/peer/cluster/internal/text"
)

func isTemplate(s string) bool { return strings.Contains(s, "{{") }

// parseTemplate parses the go-sockaddr template s. An error means that s is invalid on every
// host.
func parseTemplate(s string) (*texttemplate.Template, error) {
	return texttemplate.New("address").Option("missingkey=error").
		Funcs(template.SourceFuncs).Funcs(template.SortFuncs).Funcs(template.FilterFuncs).Funcs(template.HelperFuncs).
		Funcs(texttemplate.FuncMap{ // these two fail while a route or an address is missing
			"GetDefaultInterfaces": func() (sockaddr.IfAddrs, error) { return wrapUnresolved(sockaddr.GetDefaultInterfaces()) },
			"offset": func(n int, in sockaddr.IfAddrs) (sockaddr.IfAddrs, error) {
				return wrapUnresolved(sockaddr.OffsetIfAddrs(n, in))
			},
		}).Parse(s)
}

// wrapUnresolved marks err as an UnresolvedError, because waiting for the network may fix it. The
// exception is fs.ErrNotExist, which means that the ip command is not installed.
func wrapUnresolved(addrs sockaddr.IfAddrs, err error) (sockaddr.IfAddrs, error) {
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		err = UnresolvedError{err}
	}
	return addrs, err
}

// expandTemplate returns the address that the go-sockaddr template s gives on this host.
func expandTemplate(s string) (netip.Addr, error) {
	t, err := parseTemplate(s)
	if err != nil {
		return netip.Addr{}, err
	}
	all, err := sockaddr.GetAllInterfaces()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("list the interfaces: %w", err)
	}
	var out strings.Builder
	if err := t.Execute(&out, all); err != nil {
		return netip.Addr{}, err
	}
	fields := strings.Fields(out.String())
	switch len(fields) {
	case 0:
		return netip.Addr{}, UnresolvedError{errors.New("the template gives no address on this host: check the interface that it names, or use an IP address")}
	case 1:
	default:
		return netip.Addr{}, fmt.Errorf("the template gives %d addresses (%s): narrow it to one, such as with | limit 1",
			len(fields), strings.Join(fields, ", "))
	}
	ip, err := netip.ParseAddr(fields[0])
	if err != nil {
		return netip.Addr{}, fmt.Errorf("the template gives %s, which is not an IP address: end it with | attr \"address\"", text.Quote(fields[0]))
	}
	// A link-local address cannot be used. But an interface that is coming up gets that address
	// first, so report an error that callers retry.
	if isLinkLocal6(ip) && ip.Zone() == "" {
		return netip.Addr{}, UnresolvedError{errors.New(whyNotDialable(ip))}
	}
	return ip.Unmap(), nil
}
