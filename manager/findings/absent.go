package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// ownPath returns the probes of a node by this manager's node. It returns nil if the node has come back since.
func (in Input) ownPath(id model.NodeID) *pb.CheckedPath {
	if n := in.View.Shared().Node(id); n == nil || ready(n) && !in.unchanged(id) {
		return nil
	}
	return in.path(in.Self, id)
}

// portFor returns the probe of one port, or nil.
func portFor(p *pb.CheckedPath, purpose, protocol string) *pb.CheckedPort {
	for _, port := range p.GetPorts() {
		if port.GetPurpose() == purpose && port.GetProtocol() == protocol {
			return port
		}
	}
	return nil
}

func answered(p *pb.CheckedPort) bool { return p != nil && p.GetError() == "" }

func unconnectable(p *pb.CheckedPath) bool {
	return portFor(p, doctor.ForGossip, "tcp").GetError() != ""
}

// hangs reports whether a node's kernel accepts connections for a daemon that answers nothing.
func hangs(p *pb.CheckedPath) bool {
	return answered(portFor(p, doctor.ForGossip, "tcp")) && portFor(p, doctor.ForGossip, "udp").GetError() != ""
}

// absent reports whether a node takes no part in the cluster. Probes notice that before the managers do. Without
// a quorum they alone count, because no node can open a session then.
func (in Input) absent(n model.Node) bool {
	if !ready(&n) && !in.NoQuorum || in.missingVoter(n.ID) {
		return true
	}
	if in.Round.Checkups[n.ID] != nil {
		return false
	}
	p := in.ownPath(n.ID)
	return p.GetSilent() || portFor(p, doctor.ForGossip, "tcp").GetError() == doctor.Refused
}

// reconnectTime is the time in which a running daemon finds another manager.
const reconnectTime = 10 * time.Second

// seemsToRun reports whether a node's daemon has answered in this round, or no probe of it has failed. A busy manager
// leaves out the probes for which it had no time, and those whose answers it may have read too late.
func (in Input) seemsToRun(id model.NodeID) bool {
	p := in.ownPath(id)
	if id == in.Self || in.Round.Checkups[id] != nil || answered(portFor(p, doctor.ForGossip, "udp")) {
		return true
	}
	failed := func(port *pb.CheckedPort) bool { return !answered(port) }
	return p != nil && !p.GetSilent() && !slices.ContainsFunc(p.GetPorts(), failed)
}

// whyAbsent returns the finding for an absent node. That is no fault if it is a drained worker, or is about to join.
func (in Input) whyAbsent(n model.Node) Finding {
	if n.Status.State == model.NodeUnknown && in.Now.Sub(n.Meta.CreatedAt) < time.Minute {
		return NodeObject(n).note("node", n.Name()+" is joining", "")
	}
	if n.Status.State == model.NodeDisconnected && in.seemsToRun(n.ID) && !in.NoQuorum &&
		in.Now.Sub(n.Status.Since) < reconnectTime {
		return NodeObject(n).note("node", n.Name()+" has just lost its session, and is reconnecting to a manager", "")
	}
	f := Finding{Object: NodeObject(n), Finding: in.causeOfAbsence(n)}
	condition := "is " + n.Status.State.String()
	switch {
	case ready(&n):
		condition = "is missing"
	case n.Status.State == model.NodeDisconnected:
		condition = "is disconnected and keeps its tasks for now"
	case n.Status.State == model.NodeUnknown:
		condition = "has never had a session"
	}
	f.Check, f.Verdict, f.Found = "node", doctor.Wrong, fmt.Sprintf("%s %s: %s", nameAndAddr(n), condition, f.Found)
	if n.Spec.Availability == model.AvailabilityDrain && n.Spec.Role == model.RoleWorker {
		f.Verdict = doctor.Note
	}
	return f
}

func nameAndAddr(n model.Node) string {
	if !n.Description.VTEP.IsValid() {
		return n.Name()
	}
	return fmt.Sprintf("%s (%s)", n.Name(), n.Description.VTEP)
}

func (in Input) causeOfAbsence(n model.Node) doctor.Finding {
	p, there := in.ownPath(n.ID), "on "+n.Name()+": "
	gossip, api := portFor(p, doctor.ForGossip, "tcp"), portFor(p, doctor.ForAPI, "tcp")
	cause := func(found, cure string) doctor.Finding { return doctor.Finding{Found: found, Cure: cure} }
	if heir, ok := in.heirOf(n); ok { // the probes have reached that node
		return in.replaced(n, heir)
	}
	var why *pb.Finding
	for _, c := range in.Round.Checkups[in.Self].GetComplaints() {
		if c.GetId() == string(n.ID) {
			why = c
		}
	}
	tooOld := version.WhyTooOld("node "+n.Name(), n.Description.FeatureLevel)
	switch {
	case p.GetSilent() && why != nil:
		return cause(why.GetFound(), there+why.GetCure())
	case p.GetSilent() && len(p.GetMacs()) > 0:
		return doctor.Explained(cause("its host answers ARP or NDP, but no ping or other probe",
			"if it is up, run `swarmnet doctor` on its console; "+in.bringBack(n)), in.detours(in.Self, n.ID))
	case p.GetSilent():
		return doctor.Explained(cause("its host is unreachable, even by ping", in.bringBack(n)),
			in.detours(in.Self, n.ID))
	case gossip.GetError() == doctor.Refused:
		return cause("its host is up, but its daemon is not running", there+"`systemctl start swarmnet`")
	case tooOld != "" && n.Description.Version != "": // without a version, it has never described itself
		return cause(tooOld, there+"upgrade it")
	case gossip == nil || !in.unchanged(n.ID):
		return cause(cmp.Or(n.Status.Message, "it has no session with a manager"), in.bringBack(n))
	case !answered(gossip):
		return cause("its host is up, but does not answer on "+portName(gossip),
			there+"run `swarmnet doctor` to find the firewall rule")
	case hangs(p):
		return cause("its daemon hangs: the ports are open, but it does not answer",
			there+"`systemctl restart swarmnet`")
	case in.NoQuorum && api.GetError() == doctor.Refused:
		return cause("its daemon runs, but its manager does not",
			there+"`swarmnet cluster unlock` if it is locked; otherwise run `swarmnet doctor` for the cause")
	}
	self, _ := in.View.Node(in.Self)
	port := self.Description.APIAddr[strings.LastIndexByte(self.Description.APIAddr, ':')+1:] + "/tcp"
	found := "its daemon is running, but cannot connect to the managers on " + port
	if why != nil {
		return cause(found+": "+why.GetFound(), there+why.GetCure())
	}
	var blocks []firewall.Block
	for m := range in.View.Shared().Nodes() {
		blocks = append(blocks, in.rules(m.ID, &pb.CheckedPort{Purpose: doctor.ForAPI, Protocol: "tcp"}, false)...)
	}
	return doctor.Explained(cause(found, there+"run `swarmnet doctor`, and read `journalctl -u swarmnet`. "+
		"If its connections time out, check the firewalls in between, such as a cloud's security groups"), blocks)
}

// bringBack returns the cure for a node of which nothing is heard.
func (in Input) bringBack(n model.Node) string {
	cure, remove := "check that the node is up and connected", command("swarmnet", "node", "rm", "--force", in.ref(n))
	if in.NoQuorum {
		return cure
	}
	if n.Spec.Role == model.RoleManager {
		remove = command("swarmnet", "node", "demote", in.ref(n)) + " and " + remove
	}
	return cure + "; if it is lost for good, " + remove
}

// replaced returns the cause for a node whose address a newer one has. If they also share the hostname, the managers
// remove the old one as soon as it is a worker.
func (in Input) replaced(old, heir model.Node) doctor.Finding {
	deadVoter := heir.Description.Hostname == old.Description.Hostname && old.Spec.Role == model.RoleManager
	if !deadVoter || in.NoQuorum {
		return doctor.Finding{Found: "its address now belongs to node " + in.ref(heir), Cure: in.bringBack(old)}
	}
	return doctor.Finding{
		Found: "its host has joined again as node " + in.ref(heir) + ", but the old manager still counts as a voter",
		Cure:  command("swarmnet", "node", "demote", in.ref(old)) + " removes the old one",
	}
}

// heirOf returns a newer node that is up at the address of an absent one. Outbound-only nodes do not count, because
// homes often have the same subnet.
func (in Input) heirOf(old model.Node) (model.Node, bool) {
	addr := old.Description.VTEP
	if !addr.IsValid() || old.Description.OutboundOnly {
		return model.Node{}, false
	}
	for n := range in.View.Shared().Nodes() {
		sameAddr := n.Description.VTEP == addr && !n.Description.OutboundOnly
		if sameAddr && ready(n) && n.Meta.Created > old.Meta.Created {
			return *n, true
		}
	}
	return model.Node{}, false
}
