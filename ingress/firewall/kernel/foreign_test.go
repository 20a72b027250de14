package kernel

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

func TestKernelRulesWithOriginalPortsAndUnknownExpressions(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.NFTables)
	testenv.NeedsPrograms(t, "nft")
	const script = `nft 'add table inet t; add chain inet t f { type filter hook forward priority 0; }
		add rule inet t f iifname eth0 meta l4proto tcp %s drop'`
	for condition, want := range map[string]string{
		"ct original proto-dst 8080":         "restricted",
		"ct original proto-dst 8000-8090":    "restricted",
		"ct original proto-dst { 22, 8080 }": "restricted",
		"ct original proto-dst 5432":         "nothing",
		"ct reply proto-dst 8080":            "nothing",
		"rt mtu 1000 tcp dport 8080":         "restricted",
	} {
		if got := judgePort(t, fmt.Sprintf(script, condition)); got != want {
			t.Errorf("%s: %q, want %q", condition, got, want)
		}
	}
}

func TestKernelUnreadableRuleAffectsOnlyItself(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.NFTables)
	testenv.NeedsPrograms(t, "nft")
	host := kerneltest.NewNamespace(t)
	sh(t, host, `nft "add table ip filter; add chain ip filter user
		add chain ip filter FORWARD { type filter hook forward priority 0; policy drop; }
		add rule ip filter FORWARD jump user
		add rule ip filter user iifname { $(seq -s, -f a%g 400) } tcp dport { $(seq -s, 1 2 800) } drop
		add table inet own; add chain inet own f { type filter hook forward priority 0; policy drop; }"`)
	err := New(Config{HostNS: host.Path, Link: "swarmnet0"}).Ensure(t.Context())
	for _, want := range []string{"in chain user of table ip filter: its sets", "chain f of table inet own drops"} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("no %q in: %v", want, err)
		}
	}
	rules := sh(t, host, "nft list chain ip filter FORWARD")
	if _, behind, _ := strings.Cut(rules, "jump user"); strings.Count(behind, "swarmnet0") != 2 {
		t.Errorf("our rules are not behind the unreadable one:\n%s", rules)
	}
}

// oneRule is a table whose chains have the same rule, and whose sets have the same two elements. The chain "broken"
// cannot be listed.
type oneRule struct{ rule, first, second []byte }

func (o oneRule) EachRule(_ nft.Family, _, chain string, fn func([]byte)) error {
	if chain == "broken" {
		return unix.EIO
	}
	fn(o.rule)
	return nil
}

func (o oneRule) EachElement(_ nft.Family, _, _ string, fn func([]byte)) error {
	fn(o.first)
	fn(o.second)
	return nil
}

func (o oneRule) chain(name string) firewall.Chain {
	table := &nftables.Table{Family: nftables.TableFamilyIPv4, Name: "filter"}
	return base{&nftables.Chain{Table: table, Name: name, Policy: new(nftables.ChainPolicyDrop)}, o}.readAll()
}

func encodeRule(t testing.TB, userData string, exprs ...expr.Any) []byte {
	var list []byte
	for _, e := range exprs {
		b, err := expr.Marshal(unix.NFPROTO_IPV4, e)
		if err != nil {
			t.Fatal(err)
		}
		list = nl.AppendAttr(list, unix.NFTA_LIST_ELEM, b)
	}
	rule := nl.AppendAttr(nil, unix.NFTA_RULE_EXPRESSIONS, list)
	return nl.AppendAttr(rule, unix.NFTA_RULE_USERDATA, []byte(userData))
}

func TestChainThatCannotBeListedIsNeitherBypassedNorBlamed(t *testing.T) {
	table := oneRule{rule: encodeRule(t, "", &expr.Verdict{Kind: expr.VerdictJump, Chain: "broken"})}
	c := table.chain("FORWARD")
	if at, needed := c.Opening("swarmnet0"); at != 1 || !needed || !errors.Is(c.Unreadable, unix.EIO) {
		t.Errorf("our rules are at %d, needed: %v, error: %v", at, needed, c.Unreadable)
	}
	if c := table.chain("broken"); c.Drops(firewall.Packet{}) || c.Unreadable == nil {
		t.Errorf("a base chain reads as %+v", c)
	}
}

func fuzzRules(f *testing.F) (out [][]byte) {
	port := &expr.Payload{Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2}
	for _, exprs := range [][]expr.Any{
		{port, &expr.Range{FromData: []byte{1}, ToData: []byte{2}}},
		{port, &expr.Lookup{SetName: "ports"}, &expr.Verdict{Kind: expr.VerdictJump, Chain: "next"}},
		{&expr.Ct{}, &expr.Bitwise{Mask: []byte{6, 0, 0, 0}}, &expr.Cmp{Data: make([]byte, 4)}},
		{&expr.Meta{Key: expr.MetaKeyIIFNAME}, &expr.Cmp{Data: []byte("eth0")}, &expr.Reject{}},
		{&expr.Payload{Base: expr.PayloadBaseNetworkHeader, Offset: 12, Len: 4}, &expr.Cmp{Data: []byte{127}}},
	} {
		out = append(out, encodeRule(f, "crowdsec-blacklists", exprs...))
	}
	return out
}

func FuzzRule(f *testing.F) {
	key := func(b ...byte) []byte {
		return nl.AppendAttr(nil, unix.NFTA_SET_ELEM_KEY, nl.AppendAttr(nil, unix.NFTA_DATA_VALUE, b))
	}
	end := nl.AppendAttr(key(9), unix.NFTA_SET_ELEM_FLAGS, []byte{0, 0, 0, unix.NFT_SET_ELEM_INTERVAL_END})
	for _, rule := range fuzzRules(f) {
		f.Add(rule, key(0, 80), end)
	}
	f.Fuzz(func(t *testing.T, rule, first, second []byte) {
		c := oneRule{rule, first, second}.chain("FORWARD")
		if len(c.Rules) != 1 || c.Rules[0].Ours && !bytes.Contains(rule, []byte(firewall.Comment)) {
			t.Errorf("one foreign rule reads as %+v", c.Rules)
		}
	})
}

func FuzzMatch(f *testing.F) {
	for name, rev := range map[string]byte{"tcp": 0, "udp": 0, "conntrack": 3, "multiport": 1, "comment": 0} {
		for _, size := range []int{0, 3, 17, 129, 256} {
			f.Add(name, rev, byte(unix.NFPROTO_IPV4), bytes.Repeat([]byte{1}, size))
		}
	}
	f.Fuzz(func(t *testing.T, name string, rev, family byte, info []byte) {
		a := nl.AppendAttr(nil, unix.NFTA_MATCH_NAME, []byte(name))
		a = nl.AppendAttr(a, unix.NFTA_MATCH_REV, []byte{rev})
		a = nl.AppendAttr(a, unix.NFTA_MATCH_INFO, info)
		m := decodeMatch(nftables.TableFamily(family), a)
		if r := read([]expr.Any{m}); m.Info == nil && !r.Partly {
			t.Errorf("an unknown match is no condition: %+v", r)
		}
	})
}
