package doctor

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/ingress/firewall"
)

var now = time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)

// healthy returns the facts of a host without any problem.
func healthy() Facts {
	return Facts{
		Now: now, Member: true, Features: []Feature{{Name: "bridges"}, {Name: "VXLAN"}}, Balancer: "ipvs rr", BalancerWhy: "this kernel has IPVS", Forward: "1", Forward6: "0", HostLink: "swarmnet0",
		VXLAN: Port{Number: 4789, Ours: true}, Ports: []firewall.Port{{Number: 4789, Protocol: "udp", For: "VXLAN"}}, Underlay: Device{Name: "eth0", Addr: netip.MustParseAddr("192.0.2.1"), MTU: 1500},
		Disks: []Disk{{Dir: "/var/lib/swarmnet", Size: 20 << 30, Free: 10 << 30, Least: 64 << 20}},
		Clock: Clock{Known: true, Synchronised: true}, Cert: &Cert{NotBefore: now.Add(-time.Hour), NotAfter: now.Add(23 * time.Hour)},
		Managers: []Path{{Addr: "192.0.2.1:4747"}}, Nodes: []Path{{Name: "n2", Addr: "192.0.2.2:4789", Route: 1500, Arrives: 1500, ReportedMTU: 1500}},
	}
}

func TestHealthyHost(t *testing.T) {
	got := Examine(healthy())
	if AnyWrong(got) {
		t.Errorf("%+v", got)
	}
	for _, f := range got {
		if f.Verdict != OK || f.Found == "" || f.Cure != "" {
			t.Errorf("%+v", f)
		}
	}
	if len(got) != 15 {
		t.Errorf("%d checks: %+v", len(got), got)
	}
}

// Clouds and VPNs have small MTUs, and Docker and Kubernetes need br_netfilter.
func TestUsualHostsNeedNoCure(t *testing.T) {
	on := []string{"net.bridge.bridge-nf-call-iptables"}
	for name, change := range map[string]func(*Facts){
		"MTU 1450":                  func(f *Facts) { f.Underlay.MTU = 1450 },
		"MTU 1280":                  func(f *Facts) { f.Underlay.MTU = 1280 },
		"IPv6 not yet in use":       func(f *Facts) { f.NeedsIPv6 = true },
		"MTU 1330 with IPv6":        func(f *Facts) { f.Underlay.MTU, f.NeedsIPv6, f.Forward6 = 1330, true, "1" },
		"br_netfilter":              func(f *Facts) { f.BridgeNF = on },
		"br_netfilter and a fabric": func(f *Facts) { f.BridgeNF, f.HasFabric = on, true },
		"some connections":          func(f *Facts) { f.Conntrack = Conntrack{Host: 799, Fabric: 799, Limit: 1000} },
	} {
		f := healthy()
		change(&f)
		for _, x := range Examine(f) {
			if x.Verdict != OK || x.Cure != "" {
				t.Errorf("%s: %+v", name, x)
			}
		}
	}
}

// The balancer and the reason for that choice are reported with and without a running daemon.
func TestBalancerIsReported(t *testing.T) {
	f := healthy()
	f.Balancer, f.BalancerWhy = "nft", "this kernel has no IPVS"
	told := func() (out []string) {
		for _, x := range Examine(f) {
			if x.Check == "balancer" {
				out = append(out, x.Found)
			}
		}
		return out
	}
	for down, want := range map[string]string{
		"":                   "published ports and virtual IPs are balanced by nft: this kernel has no IPVS",
		"it does not answer": "a daemon would balance by nft: this kernel has no IPVS",
	} {
		f.Daemon = down
		if got := told(); len(got) != 1 || got[0] != want {
			t.Errorf("daemon %q: %q, want %q", down, got, want)
		}
	}
	f.Daemon, f.Balancer, f.BalancerWhy, f.VIPBalancer = "", "ipvs rr", "it is there", "nft"
	if got := told(); got[0] != "published ports are balanced by ipvs rr: it is there; virtual IPs by nft" {
		t.Errorf("with two balancers: %q", got)
	}
	f.Balancer = ""
	if len(told()) != 0 {
		t.Errorf("nothing is known, and it says %q", told())
	}
}

// Each problem leads to exactly one finding with a remedy.
func TestEachProblem(t *testing.T) {
	iptables := func(hook, rules string) []firewall.Chain { return []firewall.Chain{firewall.Listed("ip", hook, rules)} }
	admins := func(name string) []firewall.Chain {
		return []firewall.Chain{{Family: "inet", Table: "filter", Name: name, Policy: firewall.Drop}}
	}
	docker := "-P FORWARD DROP\n-A FORWARD -j DOCKER-USER\n-A FORWARD -o docker0 -j DOCKER\n-A FORWARD -i docker0 ! -o docker0 -j ACCEPT\n-A DOCKER-USER -j RETURN"
	ufw := "-P INPUT DROP\n-N ufw-user-input\n-A INPUT -j ufw-user-input"
	for name, c := range map[string]struct {
		break_      func(*Facts)
		check       string
		verdict     Verdict
		found, cure string
	}{
		"forwarding off":       {func(f *Facts) { f.Forward = "0" }, "forwarding", Wrong, "forwarding is 0", "daemon turns it on again"},
		"IPv6 forwarding off":  {func(f *Facts) { f.NeedsIPv6, f.FabricHasIPv6 = true, true }, "forwarding", Wrong, "conf.all.forwarding is 0", "daemon turns it on again"},
		"short memory":         {func(f *Facts) { f.IdleTCP = 10 * time.Minute }, "idle", Note, "is only 10m0s", "nf_conntrack_tcp_timeout_established=432000"},
		"no IPv6":              {func(f *Facts) { f.NeedsIPv6, f.Forward6 = true, "" }, "forwarding", Note, "IPv6 is disabled in this kernel", "ipv6.disable=1"},
		"drop policy":          {func(f *Facts) { f.Forwarding = iptables("FORWARD", docker) }, "firewall", Wrong, "chain FORWARD of table ip filter drops forwarded traffic from containers to other hosts and from other hosts to published ports: its policy is drop", "iptables -I FORWARD -i swarmnet0 -j ACCEPT"},
		"the admin's drop":     {func(f *Facts) { f.Forwarding = admins("forward") }, "firewall", Wrong, "chain forward of table inet filter", "add `iifname swarmnet0 accept; oifname swarmnet0 accept` at the top of that chain in /etc/nftables.conf"},
		"told to leave it":     {func(f *Facts) { f.FirewallOff, f.Forwarding = true, iptables("FORWARD", docker) }, "firewall", Wrong, "chain FORWARD", "without `--host-firewall off`"},
		"shut to nodes":        {func(f *Facts) { f.Incoming = iptables("INPUT", ufw) }, "node-ports", Wrong, "chain INPUT of table ip filter drops traffic from other nodes to 4789/udp (VXLAN)", "`ufw allow 4789/udp`"},
		"shut, and alone":      {func(f *Facts) { f.Nodes, f.Incoming = nil, admins("input") }, "node-ports", Note, "chain input of table inet filter", "nft insert rule inet filter input udp dport 4789 accept"},
		"taken port":           {func(f *Facts) { f.VXLAN = Port{Number: 4789, Holder: "flanneld (pid 7)"} }, "vxlan-port", Wrong, "UDP port 4789 is taken by flanneld (pid 7)", "--data-path-port"},
		"no data path address": {func(f *Facts) { f.Underlay = Device{Err: "no interface has 192.0.2.9"} }, "underlay", Wrong, "192.0.2.9", "in --advertise-addr, and in --data-path-addr if"},
		"in the fabric":        {func(f *Facts) { f.HasFabric, f.FabricNF = true, []string{"net.bridge.bridge-nf-call-iptables"} }, "br_netfilter", Wrong, "on in the fabric", "start the daemon"},
		"missing feature": {func(f *Facts) {
			f.Features = append(f.Features, Feature{Name: "nftables", Err: "no", Cure: "modprobe nf_tables"})
		}, "kernel", Wrong, "nftables does not work: no", "modprobe nf_tables"},
		"missing luxury": {func(f *Facts) {
			f.Features = append(f.Features, Feature{Name: "macvlan", Err: "no", Cure: "modprobe macvlan", Restriction: "no macvlan networks"})
		}, "kernel", Note, "macvlan does not work: no: no macvlan networks", "modprobe macvlan"},
		"small MTU for IPv6": {func(f *Facts) {
			f.Underlay.MTU, f.NeedsIPv6, f.Forward6 = 1329, true, "1"
		}, "underlay", Note, "MTU of 1329: large packets on IPv6 networks", "ip link set eth0 mtu 1330"},
		"small MTU over IPv6": {func(f *Facts) {
			f.Underlay.MTU, f.NeedsIPv6, f.Forward6 = 1349, true, "1"
			f.Underlay.Addr = netip.MustParseAddr("2001:db8::1")
		}, "underlay", Note, "are fragmented", "mtu 1350"},
		"many connections": {func(f *Facts) {
			f.Conntrack = Conntrack{Host: 800, Fabric: 7, Limit: 1000}
		}, "conntrack", Note, "the host uses 800 conntrack entries and the fabric 7, of 1000", "nf_conntrack_max=4000"},
		"too many connections": {func(f *Facts) {
			f.Conntrack = Conntrack{Host: 7, Fabric: 995, Limit: 1000}
		}, "conntrack", Wrong, "are dropped", "nf_conntrack_max=4000"},
		"dropped connections": {func(f *Facts) {
			f.Conntrack = Conntrack{Limit: 131072, Wanted: 131072, Dropped: 17}
		}, "conntrack", Note, "a full table has dropped 17 packets", "nf_conntrack_max=524288"},
		"low conntrack limit": {func(f *Facts) {
			f.Conntrack, f.HasFabric = Conntrack{Limit: 8192, Wanted: 131072}, true
		}, "conntrack", Note, "enough for 68 new connections a second", "nf_conntrack_max=131072"},
		"unsynchronised":    {func(f *Facts) { f.Clock.Synchronised = false }, "clock", Note, "the clock is not synchronised", "NTP"},
		"clock in the past": {func(f *Facts) { f.Now = now.Add(-2 * time.Hour) }, "clock", Wrong, "the clock is behind", "set the clock"},
		"expired":           {func(f *Facts) { f.Now = now.Add(25 * time.Hour) }, "certificate", Wrong, "expired at 2026-05-02T11:00:00Z", "renews it automatically"},
		"not renewed":       {func(f *Facts) { f.Now = now.Add(20 * time.Hour) }, "certificate", Wrong, "renewal is overdue", "quorum"},
		"removed":           {func(f *Facts) { f.Removed = "this node was removed" }, "cluster", Wrong, "was removed", "cluster join"},
		"quarantined": {func(f *Facts) { f.ManagerErr, f.ManagerCure = "its log is damaged", "promote it" }, "manager", Wrong,
			"is damaged", "promote it"},
		"unreadable":          {func(f *Facts) { f.Cert = &Cert{Err: "it is gone"} }, "certificate", Wrong, "it is gone", "join again"},
		"manager cut off":     {func(f *Facts) { f.Managers[0].Err = "no answer" }, "manager", Wrong, "192.0.2.1:4747: no answer", "TCP"},
		"black hole":          {func(f *Facts) { f.Nodes[0].Route, f.Nodes[0].Arrives = 1500, 1300 }, "path-mtu", Wrong, "MTU black hole on the path to n2 (192.0.2.2): the route's MTU is 1500, but packets above 1300 bytes are dropped", "`ip link set IFACE mtu 1300`"},
		"black hole for IPv6": {func(f *Facts) { f.NeedsIPv6, f.Forward6, f.Nodes[0].Route, f.Nodes[0].Arrives = true, "1", 1500, 1329 }, "path-mtu", Wrong, "but IPv6 networks, including ingress, cannot go below 1280: they need a path MTU of 1330", "fragmentation needed"},
		"too narrow for QUIC": {func(f *Facts) { f.Nodes[0].ReportedMTU = 1280 }, "path-mtu", Note, "QUIC (HTTP/3) handshakes with packets above 1230 bytes", "swarmnet doctor"},
		"black hole for QUIC": {func(f *Facts) { f.Nodes[0].Route, f.Nodes[0].Arrives = 1500, 1300 }, "path-mtu", Wrong, "QUIC (HTTP/3) handshakes with packets above 1250 bytes", "ICMP"},
		"one of another's":    {func(f *Facts) { f.Nodes[0].ReportedMTU = 1300 }, "path-mtu", Note, "n2 (192.0.2.2) reports an MTU of 1300, but this node can send 1500 bytes", "swarmnet doctor"},
		"node cut off":        {func(f *Facts) { f.Nodes[0].Err = "no answer" }, "node", Wrong, "n2 (192.0.2.2:4789): no answer", "UDP"},
		"daemon down":         {func(f *Facts) { f.Daemon = "it does not answer" }, "daemon", Wrong, "it does not answer", "systemctl start swarmnet"},
		"a storm of queries":  {func(f *Facts) { f.Refused = map[string]uint64{"web": 7} }, "resolver", Note, "7 DNS queries of web were refused", "whether the upstream DNS servers respond"},
		"old kernel":          {func(f *Facts) { f.Kernel = "5.4.0-216-generic" }, "kernel", Note, "older than 5.10", "newer"},
		"no unit":             {func(f *Facts) { f.Daemon, f.NoUnit = "silent", true }, "daemon", Wrong, "silent", "root: `swarmnet daemon`"},
		"few neighbours": {func(f *Facts) {
			f.Neighbours = Neighbours{1024, []string{"a=1"}}
		}, "neighbours", Note, "1024 ARP entries", "`sysctl -w a=1`"},
		"closed between the hosts": {func(f *Facts) {
			f.Nodes[0].Out = []Probe{{f.Ports[0], "no answer"}}
			f.Nodes[0].In = f.Nodes[0].Out
		}, "node", Wrong, "4789/udp (VXLAN): no answer", "security groups"},
		"closed outwards": {func(f *Facts) {
			f.Nodes[0].Out, f.Outgoing = []Probe{{f.Ports[0], "no answer"}}, iptables("OUTPUT", "-A OUTPUT -p udp -j DROP")
		}, "node", Wrong, "; dropped by rule 1 of chain OUTPUT", "iptables -I OUTPUT -p udp --dport 4789 -j ACCEPT"},
		"probes pass in spite of the rules": {func(f *Facts) {
			f.Forwarding, f.Incoming, f.Egress = admins("forward"), admins("input"), Attempt{Node: "n2"}
			f.Nodes[0].In = []Probe{{Port: f.Ports[0]}, {Port: firewall.Port{For: ForPublished}}}
		}, "firewall", Note, "probes between the nodes pass", "nft insert"},
		"unreadable chain in use": {func(f *Facts) {
			f.HasFabric, f.Forwarding = true, []firewall.Chain{{Family: "ip", Unreadable: errors.New("too large")}}
		}, "firewall", Wrong, "too large", "nft -a list"},
		"unreadable chain of an unused family": {func(f *Facts) {
			f.HasFabric, f.NeedsIPv6 = true, false
			f.Forwarding = []firewall.Chain{{Family: "ip6", Legacy: true, Unreadable: errors.New("no program")}}
		}, "firewall", Note, "no program", "iptables-legacy"},
		"gate has failed": {func(f *Facts) {
			f.GateErr = errors.New("all published ports are closed, because chain c is too deep")
		}, "closed-port", Wrong, "all published ports are closed, because chain c is too deep", "`host-firewall: off`"},
		"not root": {func(f *Facts) { f.Skipped = []Finding{{Check: "kernel", Found: "needs root"}} }, "kernel", Note, "needs root", ""},
	} {
		f := healthy()
		c.break_(&f)
		var odd []Finding
		for _, x := range Examine(f) {
			if x.Verdict != OK {
				odd = append(odd, x)
			}
		}
		if len(odd) != 1 || odd[0].Check != c.check || odd[0].Verdict != c.verdict || !strings.Contains(odd[0].Found, c.found) || !strings.Contains(odd[0].Cure, c.cure) {
			t.Errorf("%s: %+v", name, odd)
		}
	}
}
