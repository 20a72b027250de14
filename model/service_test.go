package model

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestBadBalancingIsRefused(t *testing.T) {
	host := []NetworkAttachment{{Network: PredefinedNetworkID(DriverHost)}}
	for want, s := range map[string]ServiceSpec{
		"<nil>":                  {Affinity: AffinityClientIP, Prefer: []string{"local", "node.labels.a.b"}},
		"endpoint mode vip":      {Affinity: AffinityClientIP, EndpointMode: EndpointDNSRR},
		"network host":           {Prefer: []string{"local"}, Networks: host},
		"are mutually exclusive": {Affinity: AffinityClientIP, Balance: BalanceLeastConnections},
		"share a target":         {Balance: BalanceLeastConnections, Ports: []PortSpec{{Target: 80}, {Target: 80}}},
		`"zone" is not`:          {Prefer: []string{"zone"}},
		`labels." is not`:        {Prefer: []string{"node.labels."}},
		`a==b" is not`:           {Prefer: []string{"node.labels.a==b"}},
		"named twice":            {Prefer: []string{"local", "local"}},
		"too many":               {Prefer: make([]string, MaxPreferences+1)},
	} {
		if got := fmt.Sprint(s.validateBalancing()); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestNodesThatCannotBalance(t *testing.T) {
	least := ServiceSpec{Balance: BalanceLeastConnections}
	published, sticky := least, ServiceSpec{Affinity: AffinityClientIP, Ports: []PortSpec{{Target: 80}}}
	published.Ports = sticky.Ports
	auto := NodeDescription{FeatureLevel: BalancingLevel, Balancer: "ipvs rr", LeastForPorts: true}
	for _, c := range []struct {
		spec ServiceSpec
		node NodeDescription
		want string
	}{
		{ServiceSpec{}, NodeDescription{}, ""},
		{sticky, NodeDescription{FeatureLevel: BalancingLevel - 1}, "too old"},
		{sticky, NodeDescription{FeatureLevel: BalancingLevel, Features: []string{"veth"}}, "nft_hash"},
		{published, auto, ""},
		{least, auto, "--balancer ipvs"},
		{published, NodeDescription{FeatureLevel: BalancingLevel, Balancer: "nft"}, "by nftables"},
		{published, NodeDescription{FeatureLevel: BalancingLevel, Balancer: "ipvs rr"}, "ip_vs_lc"},
	} {
		if got := c.spec.CannotBalance(c.node); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func FuzzParseSource(f *testing.F) {
	for text, want := range map[string]string{
		"Web": "web", "10": "10", "10.1.0.7": "10.1.0.7/32", "2001:DB8::/32": "2001:db8::/32", "::/0": "::/0",
		"": "is not one", "a,b": "is not one", "10.1": "is not one", "fe80::1%eth0": "is not one",
		"10.0.0.0/33": "is not one", "10.1.0.7/16": "write 10.1.0.0/16", "::ffff:10.1.0.7": "write it as IPv4",
	} {
		s, err := ParseSource(text)
		if err == nil && s.String() != want || err != nil && !strings.Contains(err.Error(), want) {
			f.Errorf("%q: %v, %v, want %s", text, s, err, want)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if s, err := ParseSource(text); err == nil {
			if again, err := ParseSource(s.String()); err != nil || again != s {
				t.Errorf("%q is %v, and then %v, %v", text, s, again, err)
			}
		}
	})
}

// allowToExamples has the canonical list, or ! and a piece of the error.
var allowToExamples = map[string]string{
	"any": "", " none ": "none", "192.0.2.7/32:443, 192.0.2.7:443": "192.0.2.7:443",
	"::/0:53,10.1.0.0/16": "10.1.0.0/16,::/0:53", "[2001:DB8::7]:443": "2001:db8::7/128:443",
	"[2001:db8::/32]:443": "2001:db8::/32:443", "2001:db8::7:443": "2001:db8::7:443",

	"": "!not an address", "10.0.0.1,": "!not an address", "example.com:443": "!not an address",
	"fe80::1%eth0": "!not an address", "[": "!not an address", "10.0.0.1:0": "!from 1 to", "10.0.0.1:": "!from 1 to",
	"10.0.0.1:65536": "!from 1 to", "10.0.0.1:80-90": "!one :PORT", "10.1.2.3/16": "!write 10.1.0.0/16",
	"::ffff:10.0.0.1": "!as IPv4", "127.0.0.1:80": "!the task itself", "none,10.0.0.1": "!combined",
	"10.0.0.1,any": "!combined",
}

func TestParseAllowTo(t *testing.T) {
	for text, want := range allowToExamples {
		list, err := ParseAllowTo(text)
		piece, bad := strings.CutPrefix(want, "!")
		if bad != (err != nil) || bad && !strings.Contains(err.Error(), piece) ||
			!bad && strings.Join(list, ",") != want {
			t.Errorf("%q: %q, %v, want %q", text, list, err, want)
		}
	}
	var many []string
	for i := range MaxDestinations + 1 {
		many = append(many, fmt.Sprint("192.0.2.7:", i+1))
	}
	if validateAllowTo(many) == nil || validateAllowTo(many[1:]) != nil {
		t.Error("the limit is not MaxDestinations")
	}
}

// The canonical form has the meaning of the text, and only "any" lifts the policy.
func FuzzParseAllowTo(f *testing.F) {
	for text := range allowToExamples {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if d, err := ParseDestination(text); err == nil {
			if again, err := ParseDestination(d.String()); err != nil || again != d {
				t.Fatalf("%v becomes %v, %v", d, again, err)
			}
		}
		list, err := ParseAllowTo(text)
		if err != nil || list == nil && strings.Contains(text, AnyDestination) {
			return
		}
		if again, err := ParseAllowTo(strings.Join(list, ",")); err != nil || !slices.Equal(again, list) {
			t.Fatalf("%q becomes %q, %v", list, again, err)
		}
	})
}
