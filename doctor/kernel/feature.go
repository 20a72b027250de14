package kernel

import (
	"cmp"
	"context"
	"errors"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/doctor"
	ingresskernel "github.com/swarmnet/swarmnet/ingress/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
)

// Features tests the kernel features that sandboxes and networks need, in a temporary namespace. It does not test IPVS,
// because the choice of the balancer does. It returns an error if namespaces cannot be created or named.
func Features() ([]doctor.Feature, error) {
	if err := netns.TryMount(); err != nil {
		return nil, err
	}
	ns, err := netns.New()
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	c, err := nl.Open(ns.Path())
	if err != nil {
		return nil, err
	}
	defer c.Close()
	out := []doctor.Feature{{Name: "network namespaces"}}
	try := func(f doctor.Feature, err error) {
		if err != nil {
			f.Err = err.Error()
		}
		out = append(out, f)
	}
	try(doctor.Feature{Name: "veth", Cure: "`modprobe veth`"}, c.AddVeth(1500, nl.Veth{Name: "probe0"}, nl.Veth{Name: "probe1", NS: c.NS()}))
	try(doctor.Feature{Name: "bridge", Cure: "`modprobe bridge`"}, c.AddBridge("probe2", model.MAC{}, 1500))
	try(doctor.Feature{Name: "VXLAN", Cure: "`modprobe vxlan`"}, c.AddVXLAN("probe3", 1500,
		nl.VXLAN{VNI: 1, Local: netip.AddrFrom4([4]byte{127, 0, 0, 1}), Port: model.DefaultDataPathPort, Proxy: true}, c.NS()))
	try(doctor.Feature{Name: "macvlan", Cure: "`modprobe macvlan`",
		Restriction: "macvlan networks cannot be used here"}, tryMacvlan(c))
	try(doctor.Feature{Name: "locking of bridge ports", Cure: "`modprobe -a sch_ingress cls_bpf`, or Linux 5.18"},
		tryLock(c))
	try(doctor.Feature{Name: "nftables NAT", Cure: "`modprobe -a nf_tables nft_chain_nat nft_masq nft_fib_inet nft_numgen`"}, tryTable(c.NS(), natTable()))
	try(doctor.Feature{Name: model.FeatureHashes, Cure: "`modprobe nft_hash`",
		Restriction: "published ports have no affinity here"}, tryTable(c.NS(), nft.HashProbe()))
	noBridges := tryTable(c.NS(), bridgeTable())
	try(doctor.Feature{Name: "nftables for bridges", Cure: "`modprobe nft_meta_bridge`, or a kernel with CONFIG_NF_TABLES_BRIDGE",
		Restriction: "tasks with both --allow-to and a port in ingress mode cannot run here, and replies are slower in large clusters"}, noBridges)
	if noBridges != nil { // the next feature needs it
		return out, nil
	}
	try(doctor.Feature{Name: "nftables for Ethernet headers", Cure: "this matters only with hundreds of nodes: " +
		"then run the daemon as the host's root, not in a user namespace",
		Restriction: "replies from published ports need a route for each node, " +
			"which is slower in large clusters"}, ingresskernel.TryReturnByMAC())
	return out, nil
}

func tryLock(c *nl.Conn) error {
	port, hasPort, err1 := c.Link("probe1")
	bridge, hasBridge, err2 := c.Link("probe2")
	if !hasPort || !hasBridge {
		return cmp.Or(err1, err2, errors.New("there is no bridge with a port"))
	}
	if err := c.SetMaster(port.Index, bridge.Index); err != nil {
		return err
	}
	return c.EnsurePort(port.Index, nl.Port{Locked: true}, port.MAC)
}

func tryMacvlan(c *nl.Conn) error {
	parent, ok, err := c.Link("probe0")
	if err != nil || !ok {
		return cmp.Or(err, errors.New("there is no device to put it on"))
	}
	return c.AddMacvlan(nl.Macvlan{Name: "probe4", Parent: parent.Index, MTU: 1500}, c.NS())
}

// tryTable creates a table with rules like ours. The table is deleted with its namespace.
func tryTable(ns *netns.Handle, t nft.Table) error {
	c, err := nft.Open(ns)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Ensure(context.Background(), &nft.Memo{}, t)
	return err
}

// natTable returns a table with the expressions for published ports and for masquerading: fib, numgen, dnat,
// masquerade.
func natTable() nft.Table {
	slots := nft.Set{Name: "slots", Key: nft.TypeMark}
	pre := nft.Chain{Name: "pre", Base: &nft.Base{Type: "nat", Hook: unix.NF_INET_PRE_ROUTING},
		Rules: []nft.Rule{nft.R(nft.INet, nft.NFProto(false), nft.DaddrLocal(), nft.In(slots.Name, nft.FieldRandom(2)), nft.DNAT([]byte{127, 0, 0, 1}))}}
	post := nft.Chain{Name: "post", Base: &nft.Base{Type: "nat", Hook: unix.NF_INET_POST_ROUTING}, Rules: []nft.Rule{nft.R(nft.INet, nft.Masquerade())}}
	return nft.Table{Family: nft.INet, Name: "probe", Sets: []nft.Set{slots}, Chains: []nft.Chain{pre, post}}
}

// bridgeTable returns a table that filters frames leaving a bridge. The routing mesh needs such a table for replies to
// the node to which the client connected.
func bridgeTable() nft.Table {
	out := nft.Chain{Name: "out", Base: &nft.Base{Type: "filter", Hook: unix.NF_INET_LOCAL_OUT /* NF_BR_LOCAL_OUT is the same number */}, Rules: []nft.Rule{nft.R(nft.Bridge, nft.OIFName("probe3"), nft.ClearMark())}}
	return nft.Table{Family: nft.Bridge, Name: "probe", Chains: []nft.Chain{out}}
}

// clock reports whether the kernel's clock is synchronised (adjtimex(2)).
func clock() doctor.Clock {
	var t unix.Timex
	if _, err := unix.Adjtimex(&t); err != nil {
		return doctor.Clock{}
	}
	return doctor.Clock{Known: true, Synchronised: t.Status&unix.STA_UNSYNC == 0}
}
