package swarmnet

import (
	"fmt"
	"strings"
	"unicode"
)

// ValidateResolver returns an error for a setting that does not fit into one line of hosts or resolv.conf. It is for
// new specs, and not part of Validate, because stored specs may have such settings.
func (t TaskSpec) ValidateResolver() (err error) {
	check := func(what string, texts ...string) {
		for _, text := range texts {
			if err == nil && strings.ContainsFunc(text, unicode.IsControl) {
				err = fmt.Errorf("%s %q has a line break or another control character: leave it out", what, text)
			}
		}
	}
	for _, h := range t.Hosts {
		check("extra host", h.Name, h.Addr.String())
	}
	for _, a := range t.DNS.Servers {
		check("DNS server", a.String())
	}
	check("DNS search domain", t.DNS.Search...)
	check("DNS option", t.DNS.Options...)
	return err
}
