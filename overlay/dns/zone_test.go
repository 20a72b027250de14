package dns

import (
	"testing"

	mdns "github.com/miekg/dns"
)

func TestAliasHidesOnlyTheAddressesOfItsDomain(t *testing.T) {
	zone := map[uint16]string{
		mdns.TypeSOA: "ns.example. admin.example. 1 2 3 4 5", mdns.TypeNS: "ns.example.",
		mdns.TypeTXT: `"v=spf1 -all"`, mdns.TypeCAA: `0 issue "ca.example"`,
		mdns.TypeA: "192.0.2.1", mdns.TypeAAAA: "2001:db8::1", mdns.TypeMX: "1 mail.example.",
		mdns.TypeCNAME: "cdn.example.", mdns.TypeHTTPS: "1 . ipv4hint=192.0.2.1",
	}
	up := newUpstream(t, func(q *mdns.Msg, _ bool) *mdns.Msg {
		asked := q.Question[0]
		rr, err := mdns.NewRR(asked.Name + " " + mdns.TypeToString[asked.Qtype] + " " + zone[asked.Qtype])
		if err != nil {
			t.Error(err)
			return nil
		}
		r := new(mdns.Msg).SetReply(q)
		r.Answer = []mdns.RR{rr}
		return r
	})
	c := serve(t, Client{Links: []string{"web:linked.example"}}, up)
	for qtype, public := range zone {
		short, dotted := "NOERROR", "NOERROR"
		switch qtype {
		case mdns.TypeA:
			short, dotted = "NOERROR 10.0.1.2", "NOERROR 10.0.1.2"
		case mdns.TypeSOA, mdns.TypeNS, mdns.TypeTXT, mdns.TypeCAA:
			dotted += " " + public
		}
		for name, want := range map[string]string{"web": short, "Shop.example": dotted, "linked.example": dotted} {
			for _, network := range []string{"udp", "tcp"} {
				if got := brief(c.exchange(network, question(name, qtype))); got != want {
					t.Errorf("%s %s over %s is %q, not %q", name, mdns.TypeToString[qtype], network, got, want)
				}
			}
		}
	}
}

func TestUpstreamCannotDenyANameOfTheCluster(t *testing.T) {
	for _, internal := range []bool{false, true} {
		up := newUpstream(t, rcode(mdns.RcodeNameError))
		c := serve(t, Client{Egress: Egress{Closed: internal}}, up)
		for name, want := range map[string]string{
			"shop.example": "NOERROR", "tasks.web": "NOERROR", "web.app": "NOERROR", "other.example": "NXDOMAIN",
		} {
			if got := c.ask(name, mdns.TypeTXT); got != want {
				t.Errorf("internal=%t: %s is %q, not %q", internal, name, got, want)
			}
		}
		if asked := up.asked.Load() > 0; asked == internal {
			t.Errorf("internal=%t: the host's upstream was asked: %t", internal, asked)
		}
	}
}
