// Package findings judges a cluster. From the replicated state and the nodes' checkups, it names each fault once, at
// the object that causes it, with a cure. Commands, the dashboard and the alerts all show its results. It is pure.
package findings

import (
	"cmp"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Kind is the kind of an object.
type Kind string

// These are the kinds, in the order of the findings.
const (
	Cluster Kind = "cluster"
	Node    Kind = "node"
	Network Kind = "network"
	Address Kind = "address"
	Service Kind = "service"
)

// Object is the subject of a finding.
type Object struct {
	Kind     Kind
	ID, Name string
}

// NodeObject returns the object for a node.
func NodeObject(n model.Node) Object { return Object{Node, string(n.ID), n.Name()} }

// ServiceObject returns the object for a service.
func ServiceObject(s model.Service) Object { return Object{Service, string(s.ID), s.Spec.Name} }

// Finding is the result of a check of an object.
type Finding struct {
	Object
	doctor.Finding
	// Task is a task whose output may tell more, or empty.
	Task model.TaskID
	// Output is a line of a task's output. It is apart from Found, because not every role may read logs.
	Output string

	peers  []model.NodeID // the other ends of broken paths
	server string         // the name of the service that a client fails to reach
}

func (o Object) finding(v doctor.Verdict, check, found, cure string) Finding {
	return Finding{Object: o, Finding: doctor.Finding{Check: check, Verdict: v, Found: found, Cure: cure}}
}

func (o Object) wrong(check, found, cure string) Finding {
	return o.finding(doctor.Wrong, check, found, cure)
}

func (o Object) note(check, found, cure string) Finding {
	return o.finding(doctor.Note, check, found, cure)
}

// Round has the answers of the nodes to one request for checkups. The zero value has none.
type Round struct {
	// View is the state at its beginning.
	View     *state.State
	Began    time.Time
	Checkups map[model.NodeID]*pb.Checkup
	// Errors has the reason for each ready node without a checkup.
	Errors map[model.NodeID]string
	// Offsets has the Offset of each node that tells its time.
	Offsets map[model.NodeID]time.Duration
	// Commit is the time that an empty change took, up to SlowCommit. It is 0 if that was not measured.
	Commit time.Duration
}

// Input is all that a manager knows about the cluster.
type Input struct {
	View *state.State
	Now  time.Time
	Self model.NodeID
	// NoQuorum is set if View may be outdated. Voters then has all voters, with true for those that Self hears.
	NoQuorum bool
	Voters   map[model.NodeID]bool
	// Witness is a manager whose quorum continues without Self, or empty. It implies NoQuorum.
	Witness model.NodeID
	// Round may be older than View.
	Round Round
	// Memory is the use of the budget.
	Memory limits.Memory
	// TrustedUnderlay is the setting of this manager's daemon.
	TrustedUnderlay bool

	impatient bool            // a program that has only just started must listen, too
	named     model.ServiceID // the service that the user has asked about
}

// All returns the findings of the whole cluster. Faults come last, where a terminal shows them.
func (in Input) All() []Finding {
	out := append(in.nodes(), in.clocks()...)
	if in.NoQuorum {
		return sorted(append(out, in.noQuorum()))
	}
	out = slices.Concat(out, in.commits(out), in.budget(), in.networks(), in.addresses(out), in.volumes())
	out = append(out, in.secondWriters()...)
	out = append(out, in.ownNameServers()...)
	out = append(out, in.plainText()...)
	out = append(out, in.adminCerts()...)
	out = append(out, in.backup()...)
	tasks := in.checkedTasks()
	for s := range in.View.Services() {
		out = append(out, in.service(s, tasks)...)
	}
	return sorted(append(out, in.mesh(out, tasks)...))
}

// OfNode returns the findings of a node, and the faults of other objects that affect it.
func (in Input) OfNode(id model.NodeID) []Finding {
	return slices.DeleteFunc(in.All(), func(f Finding) bool {
		affects := f.Verdict == doctor.Wrong && (f.Kind == Cluster || slices.Contains(f.peers, id))
		return f.ID != string(id) && !affects
	})
}

// OfService returns the findings of a service, and the faults of other objects that affect it.
func (in Input) OfService(s model.Service) []Finding {
	hosts, affected := map[string]bool{}, map[string]bool{} // by id
	for t := range in.View.Shared().TasksByService(s.ID) {
		hosts[string(t.Node)] = hosts[string(t.Node)] || t.Wanted()
	}
	for _, p := range orchestrator.StatusIn(in.View, s).Problems {
		affected[string(p.Node)] = affected[string(p.Node)] || p.Failed && p.Task == ""
	}
	for a := range in.View.FloatingAddresses() {
		at := func(p model.PortSpec) bool { return slices.Contains(a.Spec.IPs, p.HostIP) }
		affected[string(a.ID)] = slices.ContainsFunc(s.Ports, at)
	}
	in.named = s.ID
	all := in.All()
	var related []Finding
	for _, f := range all {
		if note, ok := in.behind(s, f); ok {
			related = append(related, note)
		}
	}
	all = slices.DeleteFunc(all, func(f Finding) bool {
		onItsWay := f.peers != nil && len(s.IngressPorts()) > 0
		affects := f.Kind == Cluster || affected[f.ID] || onItsWay || hosts[f.ID] && f.Check != "published-port"
		return f.ID != string(s.ID) && !(affects && f.Verdict == doctor.Wrong)
	})
	return sorted(append(all, related...))
}

// OfTasks returns the findings of a service alone, for commands that say whether it answers now.
func (in Input) OfTasks(s model.Service) []Finding {
	if in.NoQuorum {
		return []Finding{in.noQuorum()}
	}
	in.impatient = true
	return sorted(append(in.service(s, in.checkedTasks()), in.closedPublishedPorts(s)...))
}

func sorted(all []Finding) []Finding {
	verdicts := []doctor.Verdict{doctor.OK, doctor.Note, doctor.Wrong}
	kinds := []Kind{Cluster, Node, Network, Address, Service}
	slices.SortStableFunc(all, func(a, b Finding) int {
		return cmp.Or(slices.Index(verdicts, a.Verdict)-slices.Index(verdicts, b.Verdict),
			slices.Index(kinds, a.Kind)-slices.Index(kinds, b.Kind), compareNames(a.Name, b.Name))
	})
	return all
}
