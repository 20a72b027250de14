package findings

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/allocator"
	"github.com/swarmnet/swarmnet/model"
)

func (in Input) cluster() Object {
	c, _ := in.View.Cluster()
	return Object{Kind: Cluster, ID: string(c.ID)}
}

func (in Input) noQuorum() Finding {
	if in.Witness != "" {
		found := in.names(in.Self) + " cannot follow the leader, and the cluster continues without this manager: " +
			"services were not examined"
		return in.cluster().wrong("quorum", found, "run `swarmnet doctor` and other commands on "+in.names(in.Witness))
	}
	var missing []model.NodeID
	for id := range in.Voters {
		if in.missingVoter(id) {
			missing = append(missing, id)
		}
	}
	needed := len(in.Voters)/2 + 1
	lacking := needed - (len(in.Voters) - len(missing))
	const effect = ": tasks keep running, but nothing can be changed, and services were not examined"
	if lacking <= 0 {
		return in.cluster().wrong("quorum", "no quorum: enough managers are up, but none is the leader"+effect,
			"wait for the election; if this persists, run `swarmnet doctor --local` on each manager")
	}
	found := fmt.Sprintf("no quorum: %d of %d managers are needed, and %s does not reach %s",
		needed, len(in.Voters), in.names(in.Self), in.names(missing...))
	whom := in.names(missing...)
	if lacking < len(missing) {
		whom = fmt.Sprintf("at least %d of %s", lacking, whom)
	}
	return in.cluster().wrong("quorum", found+effect, fmt.Sprintf("start %s; only if they are lost for good, "+
		"and not just cut off, run `swarmnet cluster init --force-new-cluster` on %s", whom, in.names(in.Self)))
}

// missingVoter reports whether a node is a voter that this manager does not reach. A probe decides if there was one.
// If the others have a quorum, the voter is not to blame.
func (in Input) missingVoter(id model.NodeID) bool {
	heard, votes := in.Voters[id]
	if !votes || id == in.Self || in.Witness != "" {
		return false
	}
	path := in.ownPath(id)
	if api := portFor(path, doctor.ForAPI, "tcp"); api != nil {
		return api.GetError() != "" || !heard && hangs(path)
	}
	return !heard
}

func (in Input) budget() []Finding {
	if warning := in.Memory.Warning(); warning != "" {
		return []Finding{in.cluster().note("budget", warning, limits.MemoryCure)}
	}
	return nil
}

func (in Input) networks() (out []Finding) {
	for n := range in.View.Networks() {
		o := Object{Network, string(n.ID), n.Spec.Name}
		if n.Spec.Driver != model.DriverOverlay {
			continue
		}
		if !n.Allocated() {
			f := o.note("subnets", "it has no subnet yet", "")
			_, has4 := in.View.FreeSubnet(false)
			if _, has6 := in.View.FreeSubnet(true); !has4 || n.Spec.IPv6 && !has6 {
				f.Cure = "the pools are used up: add one with `swarmnet cluster update --default-addr-pool CIDR`"
			}
			out = append(out, f)
			continue
		}
		room := in.View.Room(n)
		if n.Spec.Ingress && room.Free <= 0 && in.withoutIngress() != nil {
			without := in.withoutIngress()
			found := "it has no address left for " + in.names(without...) + ": published ports do not answer there"
			out = append(out, o.wrong("capacity", found, room.Cure(o.Name)))
		} else if why := allocator.WhyNoGrowth(in.View, n); why != "" {
			out = append(out, o.note("capacity", room.Describe(o.Name)+": at the limit, new tasks wait", why))
		} else if room.NearlyFull() {
			found := room.Describe(o.Name) + ": at the limit, new tasks wait"
			out = append(out, o.note("capacity", found, room.Cure(o.Name)))
		}
	}
	return out
}

func (in Input) withoutIngress() (out []model.NodeID) {
	for n := range in.View.Shared().Nodes() {
		if n.Description.VTEP.IsValid() && len(n.Ingress) == 0 {
			out = append(out, n.ID)
		}
	}
	return out
}

func addressObject(a model.FloatingAddress) Object {
	return Object{Address, string(a.ID), a.Spec.Name}
}

// addresses reports the problems that nodes have with floating addresses, unless a probe has found a fault.
func (in Input) addresses(probed []Finding) (out []Finding) {
	for a := range in.View.FloatingAddresses() {
		o := addressObject(a)
		a.Reports = in.View.ShownReports(a)
		switch _, held := a.Holder(); {
		case slices.ContainsFunc(probed, func(f Finding) bool { return f.Object == o && f.Verdict == doctor.Wrong }):
		case !held && a.Spec.Routed:
			out = append(out, o.wrong("floating", "it has no holder: "+a.Problem(),
				"configure a working floating-hook on an active node that meets the constraints; "+
					"it is retried within a minute"))
		case !held && len(a.Reports) == 0:
			out = append(out, o.wrong("floating", "it has no holder: "+a.Problem(),
				"activate such a node with `swarmnet node update --availability active NODE`, "+
					"or change the constraints with `swarmnet address update`"))
		case !held:
			out = append(out, o.wrong("floating", "it has no holder: "+a.Problem(),
				"fix that error, and a node takes the address within seconds"))
		case a.Problem() != "":
			out = append(out, o.note("floating", a.Problem(), ""))
		}
	}
	return out
}
