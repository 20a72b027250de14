package daemon

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/doctor"
	doctorkernel "github.com/swarmnet/swarmnet/doctor/kernel"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	firewallkernel "github.com/swarmnet/swarmnet/ingress/firewall/kernel"
	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// RunningFacts is the part of doctor's input that only a running daemon has.
type RunningFacts struct {
	Degraded []model.DegradedPort // ports that it cannot publish
	Failing  []model.PartFailure  // parts of the desired state that it cannot apply
	Refused  map[string]uint64    // refused DNS queries by sandbox name
	IPv6     bool                 // one of this node's own networks has IPv6
	Balancer agent.Balancing
	Objects  doctor.Objects
	// ManagerErr is the reason why this node's manager has stopped for good. ManagerCure is the remedy.
	ManagerErr, ManagerCure string
	// Networks and Nodes are those of the cluster. They are empty on a worker.
	Networks []model.Network
	Nodes    []model.Node
	// FirewallOff is set if the daemon does not change the host's firewall.
	FirewallOff bool

	agent  *agent.Agent // nil outside a cluster
	docker func(context.Context) *doctor.Docker
	// containers is nil outside the daemon.
	containers *containerd.Engine
	// nameServers is nil without an agent.
	nameServers   func(context.Context) doctor.NameServers
	pids          doctor.PIDs
	published     []firewall.Published
	gate          firewallkernel.GateStatus
	bridges       []doctor.Bridge
	features      []doctor.Feature    // as tested at the daemon's start
	reportRequest *pb.CheckupQuestion // nil unless a manager asks for a health report
}

// calledByDaemon is the daemonErr with which the daemon itself calls Doctor and observeHost.
const calledByDaemon = ""

// Doctor looks for problems of this host's networks. It works without a running daemon, because it reads the cluster's
// data from the data directory.
//
// The daemon calls it with an empty daemonErr, and passes its own facts as running. The command line calls it only if
// the daemon does not answer, and passes the reason as daemonErr.
func Doctor(ctx context.Context, cfg Config, daemonErr string, running RunningFacts) []doctor.Finding {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return []doctor.Finding{{Check: "daemon", Verdict: doctor.Wrong, Found: err.Error()}}
	}
	f, extraFindings := observeHost(ctx, cfg, daemonErr, running)
	return append(doctor.Examine(f), extraFindings...)
}

// observeHost returns the facts for Doctor, whose parameters it has. It also returns the findings about NAT, which
// doctor.Examine cannot derive from those facts.
func observeHost(ctx context.Context, cfg Config, daemonErr string, running RunningFacts,
) (doctor.Facts, []doctor.Finding) {
	observeCfg := doctorkernel.Config{NetnsDir: filepath.Join(cfg.RunDir, "netns"), Port: model.DefaultDataPathPort}
	inDaemon := daemonErr == calledByDaemon // this process is the daemon

	// Read the node's membership, which determines the managers and nodes to probe.
	var (
		cert *doctor.Cert
		set  model.AssignmentSet
	)
	var skipped []doctor.Finding
	rec, isMember, err := loadRecord(cfg.DataDir)
	if err != nil {
		f := doctor.Finding{Check: "cluster", Found: "cannot be checked: " + err.Error()}
		if errors.Is(err, fs.ErrPermission) {
			f.Cure = "run `sudo swarmnet doctor`"
		}
		skipped = append(skipped, f)
	}
	bindAddrs := rec.addrsToBind()
	if isMember {
		observeCfg.VTEP, observeCfg.Managers = bindAddrs.VTEP, rec.Managers
		cert = certificateFacts(filepath.Join(cfg.DataDir, "identity"))
		if running.agent != nil {
			set = running.agent.Assigned()
			observeCfg.PingGossip, observeCfg.Ask = running.agent.PingGossip, probeRequester(running.agent)
			observeCfg.AwaitPass = running.agent.AwaitPass
		} else if saved, err := StoredAssignments(cfg.DataDir); err == nil {
			set = saved
		}
		addClusterData(&observeCfg, set)
		observeCfg.Managers = running.withoutStoppedManagers(observeCfg.Managers, rec.Addresses.Advertise)
		for i, addr := range observeCfg.Managers {
			observeCfg.Managers[i] = rec.Addresses.managerDialAddr(bindAddrs, addr)
		}
	}
	observeCfg.IPv6, observeCfg.Bridges = observeCfg.IPv6 || running.IPv6, running.bridges

	// Probe the host and the network, and test the disks meanwhile.
	var writes panics.WaitGroup
	disks := measureDisks(cfg, &skipped)
	for i := range disks {
		if inDaemon && disks[i].WriteErr == "" { // another process may lack the right to write
			writes.Go(func() { testWrite(&disks[i]) })
		}
	}
	f := running.observeConcurrently(ctx, cfg, observeCfg, inDaemon)
	writes.Wait()

	// Add the facts from the data directory and from the running daemon.
	f.Disks = disks
	f.Daemon, f.Member, f.Cert = daemonErr, isMember, cert
	f.ManagerErr, f.ManagerCure = running.ManagerErr, running.ManagerCure
	if r, err := loadRemoval(cfg.DataDir); err != nil {
		skipped = append(skipped, doctor.Finding{Check: "cluster", Found: "cannot be checked: " + err.Error()})
	} else if r != nil && !isMember {
		f.Removed = r.String()
	}
	if inDaemon {
		f.Limits = &doctor.Limits{}
		f.Limits.Missing, f.Limits.Cure = cgroup.Own().Missing()
	}
	f.Objects, f.Published = running.Objects, running.published
	f.GateErr, f.Unrepeated = running.gate.Err, running.gate.Unrepeated
	f.PIDs = running.pids
	for _, p := range running.Degraded {
		f.Degraded = append(f.Degraded, p.Why)
	}
	f.Refused, f.FirewallOff = running.Refused, running.FirewallOff
	f.Failing, f.Others = running.Failing, map[string][]model.PartFailure{}
	for _, n := range running.Nodes {
		if n.ID != set.Self && n.Status.State == model.NodeReady { // only a ready node's report is current
			f.Others[n.Name()] = n.Failures
		}
	}
	addHostFacts(&f, cfg, rec, observeCfg)
	if running.agent != nil {
		f.CutOff, f.GossipTables = running.agent.CutOff(), running.agent.GossipTables()
	}
	if set.Self != "" {
		if f.Clashes, f.Networks, err = findSubnetClashes(set, running); err != nil {
			skipped = append(skipped, doctor.Finding{Check: "subnets", Found: "cannot be checked: " + err.Error()})
		}
	}
	f.Capacity.Ingress, f.Rooms = addressUse(set) // used and free addresses of the ingress and other overlay networks
	addBalancer(&f, running.Balancer)
	f.Skipped = append(f.Skipped, skipped...)

	// A node behind a NAT router, to which no other node can connect, gets one finding instead of one for each path. A
	// health report keeps the paths, because the manager derives that finding from its own probes.
	behindRouter := routerFindings(observeCfg.Self, f.Nodes)
	if behindRouter != nil && running.reportRequest == nil {
		f.Nodes = nil // findings about these paths would wrongly advise opening ports
		return f, behindRouter
	}
	// With 1:1 NAT, report whether the public address reaches this host.
	return f, natFindings(rec.Addresses, bindAddrs, f.Nodes)
}

// withoutStoppedManagers leaves out the addresses of managers that are known to be locked or damaged. Other checks
// report them, and a probe would blame a firewall for their closed port.
func (r RunningFacts) withoutStoppedManagers(managers []string, self string) []string {
	stopped := map[string]bool{self: r.ManagerErr != ""}
	for _, n := range r.Nodes {
		for _, f := range n.Failures {
			if f.Part == model.PartManager && n.Status.State == model.NodeReady {
				stopped[n.Description.APIAddr] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(managers), func(addr string) bool { return stopped[addr] })
}

// addHostFacts adds the node's ports, and the facts that determine doctor's advice on a host without a cluster or a
// daemon.
func addHostFacts(f *doctor.Facts, cfg Config, rec record, observeCfg doctorkernel.Config) {
	f.Kernel = kernelRelease()
	f.DaemonDenied = errors.Is(unix.Access(cfg.SocketPath, unix.W_OK), fs.ErrPermission)
	f.Fresh = !f.Member && !f.HasFabric // no daemon has set up this host
	f.NoUnit = !hasSystemdUnit()
	gossipAddr := netip.AddrPortFrom(rec.addrsToBind().Host, uint16(cfg.GossipPort))
	inDaemon := f.Daemon == calledByDaemon
	if !inDaemon { // cfg lacks the daemon's --gossip-port, so prefer the stored assignments
		gossipAddr = cmp.Or(observeCfg.Self.Description.GossipAddr, gossipAddr)
	}
	f.Gossip.Number = gossipAddr.Port()
	noDaemonSetUp := f.Fresh && !f.DaemonDenied
	if inDaemon || noDaemonSetUp { // otherwise the port's holder may be our daemon
		f.Gossip.Holder = doctorkernel.Holder(gossipAddr)
		if f.Gossip.Holder != "" {
			f.Gossip.Free = doctorkernel.FreePort(gossipAddr.Port())
		}
	}
	apiAddr := cmp.Or(rec.Addresses.Listen, cfg.ListenAddr)
	isWorker := f.Member && observeCfg.Self.Spec.Role != model.RoleManager
	if isWorker || f.ManagerErr != "" { // no manager listens
		apiAddr = ""
	}
	f.Ports = nodePorts(observeCfg, gossipAddr.Port(), apiAddr)
}

// hasSystemdUnit reports whether systemd runs and has a unit for the daemon.
func hasSystemdUnit() bool {
	exists := func(path string) bool { return unix.Access(path, unix.F_OK) == nil }
	hasUnitIn := func(dir string) bool { return exists(dir + "/systemd/system/swarmnet.service") }
	return exists("/run/systemd/system") &&
		slices.ContainsFunc([]string{"/etc", "/lib", "/usr/lib", "/usr/local/lib"}, hasUnitIn)
}

// nodePorts returns the ports on which other nodes reach this one. api is the address of its manager, or empty.
func nodePorts(observeCfg doctorkernel.Config, gossip uint16, api string) []firewall.Port {
	if observeCfg.Self.Description.OutboundOnly {
		return nil
	}
	out := []firewall.Port{
		{Number: observeCfg.Port, Protocol: "udp", For: doctor.ForVXLAN},
		{Number: gossip, Protocol: "tcp", For: doctor.ForGossip},
		{Number: gossip, Protocol: "udp", For: doctor.ForGossip},
	}
	if port := observeCfg.Encryption.Port; port != 0 {
		out = append(out, firewall.Port{Number: port, Protocol: "udp", For: doctor.ForWireGuard})
	}
	if _, port, err := splitHostPort(api, noDefaultPort); err == nil && port != 0 {
		out = append(out, firewall.Port{Number: port, Protocol: "tcp", For: doctor.ForAPI})
	}
	return out
}

// addBalancer adds the node's balancer and the reason for that choice. If the daemon does not run, it adds the choice
// of a daemon with default settings, unless the probe fails.
func addBalancer(f *doctor.Facts, b agent.Balancing) {
	if f.Daemon != calledByDaemon {
		var err error
		if b, err = agent.WouldBalance(); err != nil {
			return
		}
	}
	f.Balancer, f.BalancerWhy, f.VIPBalancer = b.String(), b.Why(), b.ForVIPs()
}

// testKernelFeatures tests the kernel features that sandboxes and networks need, and returns the names of those that
// work. It logs each missing one with its remedy.
func testKernelFeatures(log *slog.Logger) (all []doctor.Feature, names []string) {
	all, err := doctorkernel.Features()
	if err != nil {
		log.Warn("cannot test this kernel's features: see `swarmnet doctor`", "err", err)
		return nil, nil
	}
	for _, f := range all {
		if f.Err == "" {
			names = append(names, f.Name)
			continue
		}
		log.Warn("this kernel lacks a feature", "what", f.Name, "err", f.Err, "without", f.Restriction, "cure", f.Cure)
	}
	return all, names
}

// certificateFacts returns doctor's input about the identity in dir.
func certificateFacts(dir string) *doctor.Cert {
	id, err := ca.Load(dir)
	if err != nil {
		return &doctor.Cert{Err: err.Error()}
	}
	end := id.Expiry()
	// A certificate is renewed after half its lifetime, so its start follows from that time and its end.
	c := &doctor.Cert{NotBefore: id.RenewAt().Add(-end.Sub(id.RenewAt())), NotAfter: end}
	c.RootNotBefore, c.RootNotAfter = id.RootValidity()
	return c
}

// addClusterData copies the cluster's data from the last assignments to c.
func addClusterData(c *doctorkernel.Config, set model.AssignmentSet) {
	if set.Cluster.DataPathPort != 0 {
		c.Port = set.Cluster.DataPathPort
	}
	if len(set.Cluster.Managers) > 0 {
		c.Managers = set.Cluster.Managers
	}
	c.Self, c.Encryption = set.Nodes[set.Self], set.Cluster.Encryption
	for _, n := range set.Networks {
		if n.Spec.Ingress {
			c.Ingress, c.IngressEncrypted = n.VNI, n.Encrypted
		}
		c.IPv6 = c.IPv6 || n.Spec.IPv6
	}
	for _, v := range set.Services {
		for _, p := range v.IngressPorts() {
			// Other nodes probe only TCP ports that accept any client, at any address of the host.
			isPublishedTCP := p.Protocol == model.TCP && p.Published != 0
			isOpenToAll := !p.HostIP.IsValid() && !v.Spec.HasPolicy()
			if isPublishedTCP && isOpenToAll {
				c.Published = append(c.Published, p.Published)
			}
		}
	}
	slices.Sort(c.Published)
	for id, n := range set.Nodes {
		if id != set.Self {
			c.Nodes = append(c.Nodes, n)
		}
	}
	slices.SortFunc(c.Nodes, func(a, b model.Node) int { return cmp.Compare(a.Name(), b.Name()) })
}
