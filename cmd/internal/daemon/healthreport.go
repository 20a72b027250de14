package daemon

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/doctor"
	doctorkernel "github.com/swarmnet/swarmnet/doctor/kernel"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// To examine a cluster, a manager asks each node for a health report: doctor's findings about its host, and the results
// of its probes of some other nodes. The API calls the report a checkup, and a SYN probe a knock. The request has Own
// set for the asking manager's own node, which also probes all nodes and checks the cluster as a whole.

// healthReportTimeout limits the work on a health report. The manager waits a little longer.
const healthReportTimeout = 5500 * time.Millisecond

// answerHealthReport handles the node RPC with which a manager asks for this node's health report.
func (d *daemon) answerHealthReport(ctx context.Context, q *pb.CheckupQuestion) (*pb.Checkup, error) {
	ctx, cancel := context.WithTimeout(ctx, healthReportTimeout)
	defer cancel()
	a, err := d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	out := &pb.Checkup{Began: time.Now().UnixMilli()}
	defer func() { out.Ended = time.Now().UnixMilli() }()
	var wg panics.WaitGroup
	defer wg.Wait()
	var tasksTimedOut bool
	wg.Go(func() {
		out.Tasks = a.CheckTasks(ctx, model.ServiceID(q.GetService()))
		tasksTimedOut = ctx.Err() != nil
	})
	if id := model.ServiceID(q.GetService()); id != "" {
		out.Findings = ordered.Map(d.closedPorts(ctx, a, portsOfService(a.Assigned(), id)), findingToProto)
		return out, nil // the deferred Wait lets CheckTasks fill in out.Tasks
	}
	defer d.activeProbes.Add(-1)
	if d.activeProbes.Add(1) > maxActiveProbes {
		return nil, errors.New("it is busy with other health reports")
	}
	wg.Go(func() { out.Failing = agent.FailingTargets(ctx, a) }) // the destinations that its tasks fail to reach
	running := (&localServer{d: d}).runningFacts()
	// With a request among the facts, observeHost calls limitProbesForReport, and so probes only this node's share.
	running.reportRequest = q
	wg.Go(func() { out.Knocks, err = d.probePublishedPorts(ctx, a) }) // err is read only after the Wait
	f, extraFindings := observeHost(ctx, d.cfg, calledByDaemon, running)
	wg.Wait()
	if err != nil { // from probePublishedPorts
		found := "its published ports were not all probed: " + status.Convert(err).Message()
		extraFindings = append(extraFindings, doctor.Finding{Check: "mesh", Verdict: doctor.Note, Found: found})
	}
	if tasksTimedOut {
		extraFindings = append(extraFindings, doctor.Finding{Check: "tasks", Verdict: doctor.Note,
			Found: "time ran out before its tasks were all examined", Cure: "run `swarmnet doctor` again"})
	}
	out.NoDefaultRoute = f.NoDefaultRoute
	out.NameServers = upstreamNameServers(f.NameServers, dns.ResolvedFile)
	out.Paths = checkedPaths(f, a.Unreached())
	out.Rules = portRules(f)
	out.Macs = hostMACs()
	if q.GetOwn() {
		out.Complaints = a.Complaints() // why other nodes have no session, as they say by gossip
	}
	hostFindings := slices.Concat(
		doctor.Examine(withoutClusterFacts(f, q.GetOwn())), extraFindings, d.daemonFindings())
	out.Findings = reportFindings(f, hostFindings, q.GetVerbose())
	return out, nil
}

// reportFindings returns the findings of a health report: those about the host, then those about each node and each
// floating IP in f. It drops those that do not belong in a report.
func reportFindings(f doctor.Facts, hostFindings []doctor.Finding, verbose bool) (out []*pb.Finding) {
	add := func(finding doctor.Finding, objectName string) {
		if belongsInReport(finding, verbose) {
			m := findingToProto(finding)
			m.Name = objectName
			out = append(out, m)
		}
	}
	for _, finding := range hostFindings {
		// These lack the name of their node or floating IP. The loops below find them again, with that name.
		needsObjectName := finding.Check == "node" || finding.Check == "floating"
		if !needsObjectName {
			add(finding, "")
		}
	}
	for i, node := range f.Nodes {
		for _, finding := range doctor.Examine(doctor.Facts{Nodes: f.Nodes[i : i+1]}) {
			if finding.Check == "node" {
				add(finding, node.Name)
			}
		}
	}
	for i, floatingIP := range f.Floating {
		for _, finding := range doctor.Examine(doctor.Facts{Floating: f.Floating[i : i+1]}) {
			if finding.Check == "floating" {
				add(finding, floatingIP.Name)
			}
		}
	}
	return out
}

// belongsInReport reports whether a finding goes into a health report. Faults of paths between nodes never do, because
// their cause may be at the other end. Other findings about paths, and checks that have passed, need verbose.
func belongsInReport(f doctor.Finding, verbose bool) bool {
	isAboutPath := slices.Contains([]string{"node", "node-ports", "path-mtu", "data-path", "loss"}, f.Check)
	if isAboutPath {
		return verbose && f.Verdict != doctor.Wrong
	}
	return verbose || f.Verdict != doctor.OK
}

// withoutClusterFacts removes the facts that the manager evaluates itself. Facts about the whole cluster stay only on
// the asking manager's own node, so that they are reported once.
func withoutClusterFacts(f doctor.Facts, isManagersNode bool) doctor.Facts {
	f.Others = nil            // other nodes' failures
	f.CutOff = nil            // nodes that are cut off
	f.Rooms = nil             // the networks' free addresses
	f.Objects.Slots = nil     // the waiting slots
	f.Encryption.Unable = nil // nodes that cannot encrypt
	// Leave out broken paths to managers, like all faults of paths: see belongsInReport.
	f.Managers = slices.DeleteFunc(slices.Clone(f.Managers), func(p doctor.Path) bool { return p.Err != "" })
	if !isManagersNode {
		f.Clashes, f.Networks = nil, 0    // the overlaps of subnets with routes
		f.Capacity.Ingress = doctor.Use{} // the use of the ingress network's addresses
		// Keep the names of containers, which only this node knows, and drop those of networks and services.
		f.Objects.Names = map[string][]string{"containers": f.Objects.Names["containers"]}
		if f.GossipTables.TooLarge { // every node would say so
			f.GossipTables.Err, f.GossipTables.TooLarge = "", false
		}
		if f.Cert != nil {
			f.Cert.RootNotAfter = time.Time{} // all nodes have the same root certificate
		}
	}
	return f
}

func checkedPaths(f doctor.Facts, unreached []model.NodeID) (out []*pb.CheckedPath) {
	for _, p := range f.Nodes {
		// Silent means that the host answers no packet at all. A refused probe is an answer, and clears it below.
		m := &pb.CheckedPath{Node: string(p.Node), Silent: p.Err != "", Lost: uint32(p.Lost)}
		m.Unreached = slices.Contains(unreached, p.Node)
		for _, b := range p.Detours { // routes and neighbour entries that explain a failure
			m.Detours = append(m.Detours,
				&pb.PortRule{Cause: printable(b.Cause), Cure: printable(b.Cure), Certain: b.Certain})
		}
		for _, probe := range p.Out {
			m.Ports = append(m.Ports, checkedPort(probe.Port, probe.Err))
			m.Silent = m.Silent && probe.Err != doctor.Refused
		}
		for _, mac := range p.MACs {
			m.Macs = append(m.Macs, mac.String())
		}
		if pathMTU, routeMTU := p.Arrives, p.Route; pathMTU < routeMTU {
			m.Narrow = findingToProto(f.Narrow(p))
		}
		out = append(out, m)
	}
	return out
}

func checkedPort(p firewall.Port, err string) *pb.CheckedPort {
	return &pb.CheckedPort{Number: uint32(p.Number), Protocol: p.Protocol, Purpose: p.For, Error: printable(err)}
}

// portRules returns the firewall rules that may drop packets to the node's ports, or that may have dropped its failed
// probes.
func portRules(f doctor.Facts) (out []*pb.PortRule) {
	add := func(blocks []firewall.Block, outgoing bool) {
		for _, b := range blocks {
			out = append(out, &pb.PortRule{Port: checkedPort(b.Ports[0], ""), Outgoing: outgoing,
				Cause: printable(b.Cause), Cure: printable(b.Cure), Certain: b.Certain})
		}
	}
	for _, p := range f.Ports {
		add(f.BlocksIn([]firewall.Port{p}), false)
	}
	seen := map[firewall.Port]bool{}
	for _, n := range f.Nodes {
		for _, p := range doctor.Failed(n.Out) {
			if !seen[p] {
				seen[p] = true
				add(f.BlocksOut([]firewall.Port{p}), true)
			}
		}
	}
	return out
}

func hostMACs() (macs []string) {
	links, _ := net.Interfaces() // without them, the manager still knows the MAC of the data path
	for _, l := range links {
		if len(l.HardwareAddr) > 0 {
			macs = append(macs, l.HardwareAddr.String())
		}
	}
	return macs
}

// whyNoSession returns the fault of this host that keeps it from reaching the managers, or nil if the cause is
// elsewhere.
func (m *member) whyNoSession(ctx context.Context) *pb.Finding {
	f := doctorkernel.ObserveManagers(ctx, doctorkernel.Config{VTEP: m.boundAddrs.VTEP, Managers: m.managerAddrs()})
	f.Cert = certificateFacts(filepath.Join(m.d.cfg.DataDir, "identity"))
	why, found := doctor.WhyNoSession(f)
	if !found {
		return nil
	}
	return findingToProto(why)
}

func findingToProto(f doctor.Finding) *pb.Finding {
	return &pb.Finding{Check: f.Check, Verdict: string(f.Verdict), Found: printable(f.Found), Cure: printable(f.Cure)}
}
