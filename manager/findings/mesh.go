package findings

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/doctor/synprobe"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// failedProbe is a failed handshake with a published port of a node.
type failedProbe struct {
	*pb.FailedKnock
	entry   model.NodeID
	service model.Service
	task    *model.Task // nil if the probe did not come so far
}

// failedProbes returns those that no change of a service or a node can explain.
func (in Input) failedProbes() (out []failedProbe) {
	view := in.View.Shared()
	newest, tasks := map[model.ServiceID]uint64{}, map[netip.Addr]*model.Task{}
	for _, id := range slices.Sorted(maps.Keys(in.Round.Checkups)) {
		for _, m := range in.Round.Checkups[id].GetKnocks() {
			s, ok := in.View.Service(model.ServiceID(m.GetService()))
			if ok && newest[s.ID] == 0 {
				newest[s.ID] = s.Meta.Updated
				for t := range view.TasksByService(s.ID) {
					newest[s.ID] = max(newest[s.ID], t.Balanced)
					for e := range in.View.EndpointsByTask(t.ID) {
						for _, a := range e.Addrs {
							tasks[a.Addr()] = t
						}
					}
				}
			}
			backend, _ := netip.ParseAddrPort(m.GetBackend())
			t := tasks[backend.Addr()]
			serves := !backend.IsValid() || t != nil && t.Wanted() && t.Status.State == model.TaskRunning
			if ok && serves && in.unchanged(id) && in.Round.View.Shared().Node(id).Applied >= newest[s.ID] {
				out = append(out, failedProbe{m, id, s, t})
			}
		}
	}
	return out
}

// ofPackets are the checks whose faults make probes fail, and say more than those.
var ofPackets = []string{"node", "address", "loss", "data-path", "firewall", "forwarding", "published-port",
	"conntrack", "desired-state", "underlay", "vxlan-port", "encryption", "stalled"}

const lookAtHost = "look for a rule that matches that port or swarmnet0 in `nft list ruleset` and " +
	"`iptables-legacy-save`, and remove it; if there is none, check `ip rule` and `tc -s qdisc`"

// hops describe the places on the entry node where a probe can be lost.
var hops = map[synprobe.Hop][2]string{
	synprobe.Host:     {"reach the host, but are not forwarded to the routing mesh", lookAtHost},
	synprobe.HostBack: {"reach a task and get replies, but the host drops these on their way out", lookAtHost},
	synprobe.Fabric:   {"are dropped inside the fabric, swarmnet's network namespace on that node", lookAtFabric},
	synprobe.NetworkBack: {"reach a task, but the replies are lost after they leave the host",
		"check the replies' addresses with `tcpdump -eni any`, and the network's filters"},
}

const lookAtFabric = "`swarmnet diff` shows changes to swarmnet's own rules there; look for tables " +
	"whose names do not begin with swarmnet_ in `nsenter --net=/run/swarmnet/netns/fabric nft list ruleset`"

// checkOffload is the fix for TCP that fails between nodes although pings inside VXLAN pass. The cause is a guess,
// because a firewall can have the same effect.
const checkOffload = "turn checksum offload off on each node's physical interface, such as eth0: " +
	"`ethtool -K IFACE tx-checksum-ip-generic off` (VMware's vmxnet3 is known for this fault). " +
	"If that does not help, let the firewalls pass VXLAN from the UDP source ports 61000 to 61062. " +
	"As a last resort, a new cluster with another --data-path-port also avoids the offload bug"

// mesh reports published ports that fail by way of some node, with the hop, unless a known fault explains that.
func (in Input) mesh(known []Finding, checked map[model.TaskID]*pb.CheckedTask) (out []Finding) {
	faulty := map[string]bool{} // by the id of any object
	for _, f := range known {
		faulty[f.ID] = faulty[f.ID] || f.Verdict == doctor.Wrong && slices.Contains(ofPackets, f.Check)
	}
	probes := slices.DeleteFunc(in.failedProbes(), func(k failedProbe) bool {
		return faulty[string(k.entry)] || faulty[k.GetFrom()] || faulty[k.GetService()] ||
			k.task != nil && (faulty[string(k.task.Node)] || faulty[in.cluster().ID])
	})
	for _, k := range probes {
		if hop := synprobe.Hop(k.GetHop()); hop == synprobe.Task && k.task != nil {
			faulty[string(k.task.ID)] = true
		} else if hop == synprobe.Fabric {
			faulty[string(k.entry)] = true
		}
	}
	var across []failedProbe
	found := map[Object]*byCause{}
	add := func(subject string, f Finding) {
		found[f.Object] = cmp.Or(found[f.Object], &byCause{})
		found[f.Object].add(subject, f)
	}
	for _, k := range probes {
		switch hop := synprobe.Hop(k.GetHop()); {
		case hop == synprobe.Network:
			add(k.GetAddr(), in.cluster().note("mesh", "probes from other nodes do not arrive",
				"if clients fail there too, check the firewalls in front of these hosts, "+
					"such as a cloud's security groups"))
		case hops[hop][0] != "":
			add(k.GetAddr()+" ("+k.service.Spec.Name+")", in.lostAtEntry(k))
		case k.task == nil || faulty[string(k.task.Node)]:
		case checked[k.task.ID].GetTunnel() != "" && !k.GetRefused() && listensAt(checked[k.task.ID], k.GetBackend()):
			add(in.label(k.task), behindTunnel(k, checked[k.task.ID].GetTunnel()))
		case hop == synprobe.Mesh && !k.GetRefused() && !faulty[string(k.task.ID)]:
			across = append(across, k)
		case hop == synprobe.Task && listensAt(checked[k.task.ID], k.GetBackend()):
			add(in.label(k.task), ServiceObject(k.service).wrong("mesh",
				"its program listens, but TCP handshakes from its own node fail",
				"look for firewall rules and routes inside the task, and see `swarmnet diff` "+
					"there; "+update(k.service, "--force")+" replaces it"))
		}
	}
	for _, o := range slices.SortedFunc(maps.Keys(found), func(a, b Object) int { return cmp.Compare(a.ID, b.ID) }) {
		out = append(out, found[o].all()...)
	}
	return slices.Concat(out, in.lostAcross(across), in.withoutDefaultRoute())
}

// behindTunnel explains a probe on a task whose VPN client has the default route.
func behindTunnel(k failedProbe, device string) Finding {
	at, _ := netip.ParseAddrPort(k.GetBackend())
	return ServiceObject(k.service).wrong("mesh", "the replies of its published port go into the tunnel "+device,
		fmt.Sprintf("route them around it, in wg-quick's file with `PostUp = ip rule add sport %d lookup main`; "+
			"other VPN clients have a setting for inbound ports", at.Port()))
}

func listensAt(c *pb.CheckedTask, backend string) bool {
	at, _ := netip.ParseAddrPort(backend)
	return slices.ContainsFunc(socketsOf(c), func(s socket) bool {
		return s.protocol == "tcp" && s.Port() == at.Port() && s.open()
	})
}

func (in Input) lostAtEntry(k failedProbe) Finding {
	n, text := *in.View.Shared().Node(k.entry), hops[synprobe.Hop(k.GetHop())]
	f := NodeObject(n).wrong("mesh", "connections "+text[0],
		"on "+n.Name()+": "+cmp.Or(k.GetCause().GetCure(), text[1]))
	f.peers = []model.NodeID{n.ID}
	if why := k.GetCause(); why != nil {
		f.Found += ": " + why.GetCause()
		if !why.GetCertain() { // the port may be meant for some clients only
			f.Verdict = doctor.Note
		}
	}
	return f
}

// lostAcross reports SYN probes that left a balancer for a healthy task. It blames the node with more broken paths.
func (in Input) lostAcross(probes []failedProbe) (out []Finding) {
	ways, count := map[probe][]string{}, map[model.NodeID]float64{}
	for _, k := range probes {
		way := probe{from: k.entry, to: k.task.Node}
		if ways[way] == nil {
			count[way.from]++
			count[way.to]++
		}
		ways[way] = append(ways[way], "from "+in.names(k.entry)+" to "+in.label(k.task))
	}
	blamed := map[model.NodeID][]string{}
	for way, texts := range ways {
		id := in.blame(way, func(end model.NodeID) float64 { return count[end] })
		blamed[id] = append(blamed[id], texts...)
	}
	for id, texts := range blamed {
		f := NodeObject(*in.View.Shared().Node(id)).wrong("mesh",
			"TCP over VXLAN times out: the routing mesh loses connections "+few(texts), checkOffload)
		f.peers = []model.NodeID{id}
		out = append(out, f)
	}
	return out
}

// withoutDefaultRoute reports nodes that cannot answer distant clients, if most can. Probes come from too near for it.
func (in Input) withoutDefaultRoute() (out []Finding) {
	with := 0
	for id, c := range in.Round.Checkups {
		if n := in.View.Shared().Node(id); n != nil && c.GetNoDefaultRoute() {
			f := NodeObject(*n).note("route", "unlike most nodes, it has no default route: "+
				"its published ports and tasks work only for directly routed hosts",
				"on "+n.Name()+": `ip route add default via GATEWAY`")
			if slices.ContainsFunc(c.GetPaths(), in.routedNeighbour) { // another LAN may have no router at all
				f.Verdict = doctor.Wrong
			}
			out = append(out, f)
		} else if c.GetBegan() != 0 {
			with++
		}
	}
	if len(out) >= with {
		return nil
	}
	return out
}

// routedNeighbour reports whether a probed node is on the prober's LAN, and has a default route.
func (in Input) routedNeighbour(p *pb.CheckedPath) bool {
	c := in.Round.Checkups[model.NodeID(p.GetNode())]
	own := func(mac string) bool { return slices.Contains(c.GetMacs(), mac) }
	return c.GetBegan() != 0 && !c.GetNoDefaultRoute() && slices.ContainsFunc(p.GetMacs(), own)
}
