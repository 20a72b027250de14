package dns

import (
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"net/netip"
	"strconv"
	"strings"

	mdns "github.com/miekg/dns"

	"github.com/swarmnet/swarmnet/overlay/dns/records"
)

const headerLen = 12

// parse parses a query. If the query is refused at once, it returns the reply. It returns neither a query nor a reply
// for packets that get no answer: those without a complete header, and responses, because two resolvers could
// otherwise send each other packets forever.
func (c *sandbox) parse(raw []byte) (q, reply *mdns.Msg) {
	if len(raw) < headerLen || raw[2]&0x80 != 0 {
		c.srv.stats.malformed.Add(1)
		return nil, nil
	}
	bare := &mdns.Msg{MsgHdr: mdns.MsgHdr{Id: binary.BigEndian.Uint16(raw), Opcode: int(raw[2]>>3) & 0xf, RecursionDesired: raw[2]&1 != 0}}
	if bare.Opcode != mdns.OpcodeQuery {
		return nil, newReply(bare, mdns.RcodeNotImplemented)
	}
	q = new(mdns.Msg)
	if binary.BigEndian.Uint16(raw[4:]) != 1 || q.Unpack(raw) != nil || len(q.Question) != 1 {
		c.srv.stats.malformed.Add(1)
		return nil, newReply(bare, mdns.RcodeFormatError)
	}
	if opt := q.IsEdns0(); opt != nil && opt.Version() != 0 {
		reply = newReply(q, mdns.RcodeSuccess)
		reply.Extra = []mdns.RR{newOPT(opt.Do())}
		reply.Rcode = mdns.RcodeBadVers // its upper bits are in the OPT record
		return q, reply
	}
	if q.Question[0].Qclass != mdns.ClassINET {
		return q, newReply(q, mdns.RcodeRefused)
	}
	return q, nil
}

// local answers a query without the upstreams. It returns nil if the query must be forwarded.
func (c *sandbox) local(q *mdns.Msg) *mdns.Msg {
	name, qtype := lower(strings.TrimSuffix(q.Question[0].Name, ".")), q.Question[0].Qtype
	reply := c.fromRecords(q, name)
	switch {
	case reply == nil && c.retries.take(name, qtype, c.srv.cfg.Clock()):
		return c.replyFor(q) // NXDOMAIN would deny the other types, too
	case reply != nil && len(reply.Answer) == 0:
		c.retries.expect(name, qtype, c.Appended, c.srv.cfg.Clock())
	}
	return reply
}

// fromRecords returns nil if the cluster does not have the name, which is lower case and has no final dot.
func (c *sandbox) fromRecords(q *mdns.Msg, name string) *mdns.Msg {
	question := q.Question[0]
	asker, records := c.asker(), c.srv.records.Load()
	if addr, ok := reverseAddr(name); ok {
		target, ok := records.Reverse(asker.Networks, addr)
		if !ok {
			return nil
		}
		reply := c.replyFor(q)
		_, fits := mdns.IsDomainName(target) // the name of a container or its network may be too long
		asked := question.Qtype == mdns.TypePTR || question.Qtype == mdns.TypeANY
		if asked && fits {
			reply.Answer = []mdns.RR{&mdns.PTR{Hdr: header(question.Name, mdns.TypePTR), Ptr: mdns.Fqdn(target)}}
		}
		return reply
	}
	if strings.HasPrefix(name, "_") {
		if servers, ok := records.Services(asker, name); ok {
			return c.services(q, asker, servers)
		}
	}
	answer, ok := c.lookup(records, asker, name)
	if !ok || asksForZone(question) {
		return nil
	}
	if task := *c.onlyTask.Load(); task != "" {
		if self, ok := records.Self(asker, task, name); ok {
			answer = self
		}
	} else if c.Checked != "" {
		if own, ok := records.Own(asker, c.Checked, name); ok {
			answer = own
		}
	}
	reply := c.replyFor(q)
	for _, a := range answer.Addrs {
		if rr := addressRecord(question, a); rr != nil {
			reply.Answer = append(reply.Answer, rr)
		}
	}
	if rrs := reply.Answer; answer.Rotate && len(rrs) > 1 {
		rand.Shuffle(len(rrs), func(i, j int) { rrs[i], rrs[j] = rrs[j], rrs[i] })
	}
	return reply
}

// lookup resolves a name of a link or of the cluster. The name is lower case, without a final dot.
func (c *sandbox) lookup(r *Records, asker records.Client, name string) (records.Answer, bool) {
	for _, link := range c.Links {
		if target, alias, _ := strings.Cut(link, ":"); strings.EqualFold(alias, name) {
			if answer, ok := r.Lookup(asker, lower(target)); ok {
				return answer, true
			}
		}
	}
	return r.Lookup(asker, name)
}

// asksForZone reports whether a question is for the upstreams even if the cluster has the name. A proxy often has its
// public domain as an alias, and ACME clients need these records of that domain. Types that lead to an address, such as
// MX, CNAME and HTTPS, stay hidden, because clients would bypass the alias.
func asksForZone(q mdns.Question) bool {
	switch q.Qtype {
	case mdns.TypeSOA, mdns.TypeNS, mdns.TypeTXT, mdns.TypeCAA:
		return mdns.CountLabel(q.Name) > 1
	}
	return false
}

// isClusterName reports whether the sandbox resolves the name of a question without the upstreams.
func (c *sandbox) isClusterName(q mdns.Question) bool {
	_, ok := c.lookup(c.srv.records.Load(), c.asker(), lower(strings.TrimSuffix(q.Name, ".")))
	return ok
}

// services returns SRV records of equal weight, and the addresses of their targets (RFC 2782).
func (c *sandbox) services(q *mdns.Msg, asker records.Client, servers []records.Server) *mdns.Msg {
	question := q.Question[0]
	reply := c.replyFor(q)
	if question.Qtype != mdns.TypeSRV && question.Qtype != mdns.TypeANY {
		return reply
	}
	for _, i := range rand.Perm(len(servers)) {
		s := servers[i]
		target := mdns.Fqdn(s.Target)
		reply.Answer = append(reply.Answer, &mdns.SRV{Hdr: header(question.Name, mdns.TypeSRV), Weight: 1, Port: s.Port, Target: target})
		answer, _ := c.srv.records.Load().Lookup(asker, s.Target)
		for _, a := range answer.Addrs {
			qtype := mdns.TypeA
			if a.Is6() {
				qtype = mdns.TypeAAAA
			}
			reply.Extra = append(reply.Extra, addressRecord(mdns.Question{Name: target, Qtype: qtype}, a))
		}
	}
	return reply
}

func (c *sandbox) replyFor(q *mdns.Msg) *mdns.Msg {
	c.srv.stats.local.Add(1)
	return authoritativeReply(q)
}

// authoritativeReply returns a reply for a name that exists, still without records.
func authoritativeReply(q *mdns.Msg) *mdns.Msg {
	reply := newReply(q, mdns.RcodeSuccess)
	reply.Authoritative = true
	if opt := q.IsEdns0(); opt != nil {
		reply.Extra = []mdns.RR{newOPT(opt.Do())}
	}
	return reply
}

func header(name string, rrtype uint16) mdns.RR_Header {
	return mdns.RR_Header{Name: name, Rrtype: rrtype, Class: mdns.ClassINET, Ttl: TTL}
}

func addressRecord(q mdns.Question, a netip.Addr) mdns.RR {
	switch {
	case a.Is4() && (q.Qtype == mdns.TypeA || q.Qtype == mdns.TypeANY):
		return &mdns.A{Hdr: header(q.Name, mdns.TypeA), A: a.AsSlice()}
	case a.Is6() && (q.Qtype == mdns.TypeAAAA || q.Qtype == mdns.TypeANY):
		return &mdns.AAAA{Hdr: header(q.Name, mdns.TypeAAAA), AAAA: a.AsSlice()}
	}
	return nil
}

func newOPT(do bool) *mdns.OPT {
	opt := &mdns.OPT{Hdr: mdns.RR_Header{Name: ".", Rrtype: mdns.TypeOPT}}
	opt.SetUDPSize(maxQuery)
	if do {
		opt.SetDo()
	}
	return opt
}

// newReply returns a reply to q without records.
func newReply(q *mdns.Msg, rcode int) *mdns.Msg {
	return &mdns.Msg{
		MsgHdr: mdns.MsgHdr{
			Id: q.Id, Opcode: q.Opcode, Response: true, Rcode: rcode,
			RecursionDesired: q.RecursionDesired, RecursionAvailable: true, CheckingDisabled: q.CheckingDisabled,
		},
		Compress: true,
		Question: q.Question,
	}
}

// lower returns the name with ASCII letters in lower case (RFC 4343). If they are already, it does not copy the name.
func lower(name string) string {
	for i := 0; i < len(name); i++ {
		if 'A' <= name[i] && name[i] <= 'Z' {
			return strings.ToLower(name)
		}
	}
	return name
}

// reverseAddr parses the address in a name below in-addr.arpa (RFC 1035 section 3.5) or ip6.arpa (RFC 3596 section
// 2.5).
func reverseAddr(name string) (netip.Addr, bool) {
	if s, ok := strings.CutSuffix(name, ".in-addr.arpa"); ok {
		labels := strings.Split(s, ".")
		if len(labels) != 4 {
			return netip.Addr{}, false
		}
		var a [4]byte
		for i, l := range labels {
			n, err := strconv.ParseUint(l, 10, 8)
			if err != nil {
				return netip.Addr{}, false
			}
			a[3-i] = byte(n)
		}
		return netip.AddrFrom4(a), true
	}
	s, ok := strings.CutSuffix(name, ".ip6.arpa")
	if !ok || len(s) != 63 {
		return netip.Addr{}, false
	}
	var digits [32]byte
	for i := range digits {
		digits[31-i] = s[2*i]
		if i < 31 && s[2*i+1] != '.' {
			return netip.Addr{}, false
		}
	}
	var a [16]byte
	if _, err := hex.Decode(a[:], digits[:]); err != nil {
		return netip.Addr{}, false
	}
	return netip.AddrFrom16(a), true
}
