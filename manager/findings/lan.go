package findings

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/model"
)

// lossyNodes reports the nodes whose paths lose some packets.
func (in Input) lossyNodes(probes []probe) (out []Finding) {
	probes = slices.DeleteFunc(slices.Clone(probes), func(p probe) bool { return p.GetLost() < doctor.TooMuchLoss })
	sums, blamed := map[model.NodeID]float64{}, map[model.NodeID][]probe{}
	for _, p := range probes {
		sums[p.from] += float64(p.GetLost())
		sums[p.to] += float64(p.GetLost())
	}
	for _, p := range probes {
		id := in.blame(p, func(end model.NodeID) float64 { return sums[end] })
		blamed[id] = append(blamed[id], p)
	}
	for id, paths := range blamed {
		f, lost := NodeObject(*in.View.Shared().Node(id)).wrong("loss", "", doctor.FindLossCounters), 0
		for _, p := range paths {
			f.peers, lost = append(f.peers, p.other(id)), lost+int(p.GetLost())
		}
		f.Found = fmt.Sprintf("packet loss: %d %% of the probes between it and %s are lost", lost/len(paths),
			in.names(f.peers...))
		out = append(out, f)
	}
	return out
}

// twins reports nodes with the same MAC. Hosts may share one, as with ipvlan or behind a router. So it only counts if
// it belongs to one of them, and the two do not reach each other.
func (in Input) twins() (out []Finding) {
	heard := map[model.NodeID]string{}
	for _, c := range in.Round.Checkups {
		for _, p := range c.GetPaths() {
			if len(p.GetMacs()) == 1 {
				heard[model.NodeID(p.GetNode())] = p.GetMacs()[0]
			}
		}
	}
	byMAC := map[string][]model.Node{}
	for n := range in.View.Nodes() {
		mac := cmp.Or(heard[n.ID], n.Description.MAC.String())
		if heard[n.ID] != "" || ready(&n) { // an old record of a host that has joined again is no twin
			byMAC[mac] = append(byMAC[mac], n)
		}
	}
	apart := func(a, b model.Node) bool { return in.absent(a) || in.path(a.ID, b.ID).GetSilent() }
	for mac, nodes := range byMAC {
		for _, n := range nodes {
			i := slices.IndexFunc(nodes, func(m model.Node) bool {
				own := n.Description.MAC.String() == mac || m.Description.MAC.String() == mac
				seen := heard[n.ID]+heard[m.ID] != "" && m.Description.VTEP != n.Description.VTEP
				return seen && own && (apart(n, m) || apart(m, n))
			})
			if i >= 0 {
				found := fmt.Sprintf("duplicate MAC address: it and %s both have %s on the same LAN",
					nodes[i].Name(), mac)
				out = append(out, NodeObject(n).wrong("address", found,
					"change the MAC of one of them; cloned machines often share it, "+
						"or the /etc/machine-id from which it is derived"))
			}
		}
	}
	return out
}

// foreignMACs returns the MACs of other hosts that answer for the address of a node, beside the node itself. A single
// unknown MAC proves nothing, because the routers of clouds answer for all hosts.
func (in Input) foreignMACs() map[model.NodeID][]string {
	out := map[model.NodeID][]string{}
	for _, c := range in.Round.Checkups {
		for _, p := range c.GetPaths() {
			n := in.View.Shared().Node(model.NodeID(p.GetNode()))
			if n == nil || len(p.GetMacs()) < 2 {
				continue
			}
			// A host with two links on one LAN answers on both. Only its checkup names the second MAC.
			checkup := in.Round.Checkups[n.ID]
			if checkup == nil && !slices.ContainsFunc(p.GetPorts(), dataPathFailed) {
				continue
			}
			others := slices.DeleteFunc(slices.Clone(p.GetMacs()), func(mac string) bool {
				return mac == n.Description.MAC.String() || slices.Contains(checkup.GetMacs(), mac)
			})
			if len(others) > 0 && len(others) < len(p.GetMacs()) {
				out[n.ID] = append(out[n.ID], others...)
			}
		}
	}
	return out
}

func addressTaken(n model.Node, macs []string) Finding {
	addr := n.Description.VTEP
	return NodeObject(n).wrong("address",
		fmt.Sprintf("IP conflict: another host, with MAC %s, answers for %s, the address of %s", few(macs), addr,
			n.Name()),
		fmt.Sprintf("remove %s from that host; look up the MAC in the switch's address table to find it", addr))
}
