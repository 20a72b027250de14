package findings

import (
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// nodes returns the findings of all nodes, and those that their checkups have about other objects.
func (in Input) nodes() (out []Finding) {
	foreign := in.foreignMACs()
	away := map[model.NodeID]bool{} // a failed probe from or to such a node says nothing new
	for _, f := range in.twins() {
		out, away[model.NodeID(f.ID)] = append(out, f), true
	}
	for n := range in.View.Nodes() {
		if macs := foreign[n.ID]; macs != nil {
			out, away[n.ID] = append(out, addressTaken(n, macs)), true
		} else if !away[n.ID] && in.absent(n) {
			out, away[n.ID] = append(out, in.whyAbsent(n)), true
		} else if f, may := doctor.BehindRouter(n); may && unconnectable(in.ownPath(n.ID)) {
			out, away[n.ID] = append(out, Finding{Object: NodeObject(n), Finding: f}), true
		}
	}
	paths, unreliable := in.lossyNodes(in.probes(away)), maps.Clone(away)
	for _, f := range paths { // any other probe may fail there by chance
		unreliable[model.NodeID(f.ID)] = true
	}
	probes := in.probes(unreliable)
	paths = slices.Concat(paths, in.closedPorts(probes), in.narrowPaths(probes))
	if paths == nil && !in.NoQuorum {
		paths = in.reportedPaths(away)
	}
	out = append(out, paths...)
	faulty := slices.Clone(out)
	for n := range in.View.Nodes() {
		if n.ID == in.Self || !away[n.ID] {
			out = append(out, in.ofHost(n, faulty)...)
		}
	}
	return out
}

// ofHost returns the findings of a node's checkup, and those for the failures that it has reported to the managers.
func (in Input) ofHost(n model.Node, faulty []Finding) (out []Finding) {
	var all []doctor.Finding
	for _, f := range foldPeerNotes(in.Round.Checkups[n.ID].GetFindings()) {
		switch x := fromProto(f); {
		case x.Check == "node" && x.Verdict == doctor.OK && // that a faulty node answers some probes would mislead
			slices.ContainsFunc(faulty, func(g Finding) bool { return g.Name == f.GetName() }):
		case x.Check == "floating" && x.Verdict != doctor.OK:
			a, missing := in.View.FindFloating(f.GetName())
			if _, held := a.Holder(); missing == nil && (held || in.NoQuorum) { // otherwise the state is newer
				out = append(out, Finding{Object: addressObject(a), Finding: x})
			}
		default:
			all = append(all, x)
		}
	}
	if checked := all; !in.NoQuorum {
		for _, f := range in.reported(n) {
			same := func(g doctor.Finding) bool { return g.Check == f.Check && g.Verdict == f.Verdict }
			if !slices.ContainsFunc(checked, same) {
				all = append(all, f)
			}
		}
		why := in.Round.Errors[n.ID]
		if in.Round.View != nil && in.Round.Checkups[n.ID] == nil && !in.unchanged(n.ID) {
			why = "it has only just connected"
		}
		if why != "" {
			all = append(all, doctor.Finding{Check: "checkup", Verdict: doctor.Note,
				Found: "its host and its tasks were not examined: " + why, Cure: "run `swarmnet doctor` there"})
		}
	}
	for _, f := range all {
		o := NodeObject(n)
		if f.Check == "root-ca" || f.Check == "subnets" {
			o = in.cluster()
		} else if f.Cure != "" && f.Verdict == doctor.Wrong && f.Check != "manager" {
			f.Cure = "on " + o.Name + ": " + f.Cure
		}
		out = append(out, Finding{Object: o, Finding: f})
	}
	return out
}

// foldPeerNotes replaces many equal notes about probed nodes by one. Such a note reads "NODE (ADDRESS): REMARK".
func foldPeerNotes(all []*pb.Finding) (out []*pb.Finding) {
	remarkOf := func(f *pb.Finding) string {
		if f.GetCheck() != "node" || f.GetVerdict() != string(doctor.Note) {
			return ""
		}
		_, remark, _ := strings.Cut(f.GetFound(), ": ")
		return remark
	}
	peers := map[string][]string{} // by remark
	for _, f := range all {
		if remark := remarkOf(f); remark != "" {
			peers[remark] = append(peers[remark], f.GetName())
		}
	}
	for _, f := range all {
		remark := remarkOf(f)
		switch names := peers[remark]; {
		case len(names) <= mostListed:
			out = append(out, f)
		case names[0] == f.GetName():
			found := "each of " + few(names) + ": " + remark
			out = append(out, &pb.Finding{Check: f.GetCheck(), Verdict: f.GetVerdict(), Found: found})
		}
	}
	return out
}

func fromProto(f *pb.Finding) doctor.Finding {
	return doctor.Finding{
		Check: f.GetCheck(), Verdict: doctor.Verdict(f.GetVerdict()), Found: f.GetFound(), Cure: f.GetCure(),
	}
}

// reported returns the faults of a host that the state has. They are known without a checkup.
func (in Input) reported(n model.Node) (out []doctor.Finding) {
	wrong := func(check, found, cure string) {
		out = append(out, doctor.Finding{Check: check, Verdict: doctor.Wrong, Found: found, Cure: cure})
	}
	var facts doctor.Facts
	for _, p := range n.Degraded {
		facts.Degraded = append(facts.Degraded, p.Why)
	}
	for _, f := range n.Failures {
		switch {
		case f.Part == model.PartManager:
			wrong("manager", f.Why, "run `swarmnet doctor` on "+n.Name()+" for the recovery steps")
		case f.Part == model.PartFirewall && in.Round.Checkups[n.ID] == nil: // a checkup has probed it
			wrong("firewall", f.Why, "run `swarmnet doctor` for the firewall rule that allows this traffic")
		case !f.OfPaths():
			facts.Failing = append(facts.Failing, f)
		}
	}
	if !n.Description.CanEncrypt() && in.View.Encrypts() {
		wrong("encryption", "it cannot encrypt, so it cannot run or reach tasks on encrypted networks",
			"upgrade swarmnet, or `modprobe wireguard` and restart the daemon")
	}
	passed := func(f doctor.Finding) bool { return f.Verdict != doctor.Wrong }
	return append(out, slices.DeleteFunc(doctor.Examine(facts), passed)...)
}

// unchanged reports whether a node has neither come nor gone since the round began, so that probes of it still hold.
func (in Input) unchanged(id model.NodeID) bool {
	if in.Round.View == nil {
		return false
	}
	then, now := in.Round.View.Shared().Node(id), in.View.Shared().Node(id)
	return then != nil && now != nil && ready(then) == ready(now) && then.Epoch == now.Epoch
}

func ready(n *model.Node) bool { return n.Status.State == model.NodeReady }
