package doctor

import (
	"fmt"
	"net/netip"
)

// NameServers is the result of probing the servers to which the node forwards the queries of sandboxes.
type NameServers struct {
	Alive, Dead []netip.Addr
	// Source is the file or the setting that names them. It is empty if none does, so that loopback is asked.
	Source string
}

func nameServers(f Facts) []Finding {
	const check = "name-server"
	s := f.NameServers
	cure := "check that this DNS server and its upstream servers are running and that 53/udp is open, " +
		"or set another one in " + s.Source
	switch {
	case s.Dead == nil && s.Alive == nil:
		return nil
	case s.Dead == nil:
		return one(check, OK, "queries are answered by "+addrList(s.Alive), "")
	case s.Source == "":
		return one(check, Note, "the host has no DNS server configured: containers cannot resolve external names",
			"if they need them, add a nameserver line to /etc/resolv.conf")
	case s.Alive != nil:
		found := fmt.Sprintf("no answer from %s: queries go to %s", addrList(s.Dead), addrList(s.Alive))
		return one(check, Note, found, cure)
	}
	found := "no answer from the name server " + addrList(s.Dead) + ": containers cannot resolve external names"
	return one(check, Wrong, found, cure)
}

func addrList(addrs []netip.Addr) string {
	var texts []string
	for _, a := range addrs {
		texts = append(texts, a.String())
	}
	return some(texts)
}
