package dns

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	mdns "github.com/miekg/dns"

	"github.com/swarmnet/swarmnet/model"
)

func TestOneLargeRecordIsTruncated(t *testing.T) {
	c := serve(t, Client{}, newUpstream(t, func(q *mdns.Msg, _ bool) *mdns.Msg {
		r, text := new(mdns.Msg).SetReply(q), slices.Repeat([]string{strings.Repeat("k", 250)}, 3)
		r.Answer = []mdns.RR{&mdns.TXT{Hdr: header(q.Question[0].Name, mdns.TypeTXT), Txt: text}}
		return r
	}))
	if r := c.exchange("udp", question("key.example", mdns.TypeTXT)); !r.Truncated || len(r.Answer) != 0 {
		t.Errorf("over UDP: %v", r)
	}
	if r := c.exchange("tcp", question("key.example", mdns.TypeTXT)); r.Truncated || len(r.Answer) != 1 {
		t.Errorf("over TCP: %v", r)
	}
}

func TestSearchDomains(t *testing.T) {
	c := serve(t, Client{Search: []string{"a.example", "b.example."}}, newUpstream(t, func(q *mdns.Msg, tcp bool) *mdns.Msg {
		switch name := q.Question[0].Name; {
		case name == "unsure.a.example.", name == "nas.":
			return rcode(mdns.RcodeServerFailure)(q, tcp)
		case strings.HasSuffix(name, ".b.example."):
			return positive("192.0.2.7")(q, tcp)
		}
		return rcode(mdns.RcodeNameError)(q, tcp)
	}))
	for name, want := range map[string]string{
		"db": "NOERROR db.b.example. 192.0.2.7", "nas": "NOERROR nas.b.example. 192.0.2.7",
		"web": "NOERROR 10.0.1.2", "with.dot": "NXDOMAIN", "unsure": "NXDOMAIN",
	} {
		if got := c.ask(name, mdns.TypeA); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestHostWithoutNameserverIsItsOwn(t *testing.T) {
	if got := fmt.Sprint(HostUpstreams([]byte("search example\n"))); got != "[127.0.0.1:53]" {
		t.Errorf("got %s", got)
	}
}

func TestSettingsWriteNoSecondLine(t *testing.T) {
	const odd = "a\nsecond"
	zoned := netip.MustParseAddr("fe80::1").WithZone(odd)
	cfg := model.DNSConfig{Servers: []netip.Addr{zoned}, Search: []string{odd, "kept"}, Options: []string{odd}}
	hosts := []model.HostEntry{{Name: odd, Addr: Address}, {Name: "kept", Addr: zoned}}
	for _, file := range [][]byte{ResolvConf(cfg, nil), HostResolvConf(cfg, nil), Hosts("h", nil, hosts)} {
		if s := string(file); strings.Contains(s, "second") || !strings.Contains(s, "kept\n") {
			t.Errorf("got %q", s)
		}
	}
}
