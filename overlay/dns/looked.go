package dns

import (
	"strings"

	mdns "github.com/miekg/dns"
)

// tellResult passes the result of a forwarded query to Config.Looked. reply is nil if no upstream has answered. A
// client sends several queries for one lookup, so only those for IPv4 count, and not the attempts with search domains.
func (c *sandbox) tellResult(q, reply *mdns.Msg) {
	looked := c.srv.cfg.Looked
	if looked == nil || q.Question[0].Qtype != mdns.TypeA {
		return
	}
	name := lower(strings.TrimSuffix(q.Question[0].Name, "."))
	resolved := reply != nil && reply.Rcode == mdns.RcodeSuccess
	for _, domain := range c.Search {
		short, searched := strings.CutSuffix(name, "."+lower(strings.TrimSuffix(domain, ".")))
		if !searched {
			continue
		}
		if resolved {
			looked(c.ID, short, true)
			continue
		}
		_, known := c.srv.records.Load().Lookup(c.asker(), short)
		if known || c.lastUnresolved.Load() == short {
			return
		}
	}
	if !resolved {
		c.lastUnresolved.Store(name)
	}
	looked(c.ID, name, resolved)
}
