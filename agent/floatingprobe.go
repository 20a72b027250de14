package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/ingress/floating"
	floatingkernel "github.com/swarmnet/swarmnet/ingress/floating/kernel"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// The holder of a floating address is the node that serves it now. On a LAN, the holder answers ARP for the address.
// For a routed address, it runs a hook, a program that makes a provider route the address to it.

const (
	// maxFloatingProbers limits the nodes that a holder asks to probe its address. It asks the next one only if the
	// last one is not on the address's LAN.
	maxFloatingProbers = 3
	// parallelFloatingProbes limits the addresses that doctor probes at a time, because the node that is asked to probe
	// them has a limit, too.
	parallelFloatingProbes = 16
	// floatingDialTimeout covers one repetition of the SYN.
	floatingDialTimeout = 1500 * time.Millisecond
	// floatingProbeWindow is the time within which doctor's probes must begin. The rate limit for ARP frames makes a
	// large number of them slow.
	floatingProbeWindow = 2 * time.Second
	// discardPort is probed first. A refusal is an answer, too.
	discardPort = 9
)

// answerFloating tells a manager whether this node could hold a new or updated address, and whether some host uses it
// already.
func (a *Agent) answerFloating(ctx context.Context, spec model.FloatingSpec) (*pb.FloatingAnswer, error) {
	if spec.Routed && a.cfg.FloatingHook == "" {
		return &pb.FloatingAnswer{WhyNot: floating.NoHook}, nil
	}
	var host floatingkernel.Host // the zero value is the daemon's own namespace
	if a.floatingIPs != nil {
		host = a.floatingIPs.host
	}
	view, err := host.Read()
	if err != nil {
		return nil, err
	}
	link, whyNot := view.LinkFor(spec) // link.Index is 0 if the host has no link for the address
	answer := &pb.FloatingAnswer{Interface: link.Name, WhyNot: whyNot}
	// If the address exists already, the request updates it. The LAN is then not probed: the probes of all nodes would
	// only find the holder, and burden it.
	all, _ := a.floatingStatus()
	for _, s := range all {
		existing := s.Address.Spec
		if link.Index == 0 || existing.Name != spec.Name || !slices.Equal(existing.IPs, spec.IPs) {
			continue
		}
		// Unfit is the reason why the address would not stay here if it moved to this node. It does not count if the
		// update changes the interface or the constraints, because the present holder may then be excluded.
		if s.Unfit != "" && existing.Interface == spec.Interface && slices.Equal(existing.Constraints, spec.Constraints) {
			return &pb.FloatingAnswer{WhyNot: s.Unfit}, nil
		}

		return answer, nil
	}
	// Ask the LAN which hosts have the IPs, by ARP or neighbour discovery. A frame of the kind Probe does not affect
	// the election of a holder.
	macs := map[netip.Addr][]model.MAC{}
	if link.Index != 0 && !spec.Routed {
		if macs, err = host.Who(ctx, view, link, floating.Probe, spec.IPs); err != nil {
			return nil, err
		}
	}
	for _, ip := range slices.Backward(spec.IPs) { // backwards, so that the first used IP is reported
		if mac, isLocal := view.Uses(ip); isLocal {
			answer.Used, answer.Mac = ip.AsSlice(), mac[:]
		} else if len(macs[ip]) > 0 {
			answer.Used, answer.Mac = ip.AsSlice(), macs[ip][0][:]
		}
	}
	return answer, nil
}

// ProbeFloating probes a floating address that another node holds. The answer is empty if this node has no link for it.
func (a *Agent) ProbeFloating(ctx context.Context, id model.FloatingID, holder model.NodeID,
) (*pb.ProbeAnswer, error) {
	set := a.Assigned()
	at := slices.IndexFunc(set.Cluster.Floating, func(f model.FloatingAddress) bool { return f.ID == id })
	if at < 0 || a.floatingIPs == nil {
		return nil, errors.New("it does not know the address yet")
	}
	spec, answer := set.Cluster.Floating[at].Spec, &pb.ProbeAnswer{}
	if spec.Routed {
		return probeRouted(ctx, spec.IPs, set.Nodes[holder].Description.VTEP, probedPort(set)), nil
	}
	view, err := a.floatingIPs.host.Read()
	link, _ := view.LinkFor(spec)
	if err != nil || link.Index == 0 {
		return answer, err
	}
	macs, err := a.floatingIPs.host.Who(ctx, view, link, floating.Probe, spec.IPs)
	if err != nil {
		return nil, err
	}
	holderAddrs := a.floatingRows(id)[holder].Own // the holder's own addresses on that link
	var wg panics.WaitGroup
	for _, ip := range spec.IPs {
		p := &pb.ProbedAddress{Ip: ip.AsSlice()}
		for _, mac := range macs[ip] {
			p.Macs = append(p.Macs, mac[:])
		}
		answer.Floating = append(answer.Floating, p)
		if len(p.Macs) > 0 {
			port := probedPort(set)
			wg.Go(func() {
				budgetCtx, cancel := context.WithTimeout(ctx, floatingProbeWindow)
				defer cancel()
				// The dial makes the kernel send ARP, so it waits for the host's rate limit of ARP frames.
				if !a.floatingIPs.host.AwaitBudget(budgetCtx, ip) {
					return
				}
				probeTCP(ctx, p, ip, floatingkernel.OfFamily(holderAddrs, ip), port)
			})
		}
	}
	wg.Wait()
	return answer, nil
}

// probeRouted probes by TCP alone, because the nodes share no link. holderAddr is the holder's own address.
func probeRouted(ctx context.Context, ips []netip.Addr, holderAddr netip.Addr, port uint16) *pb.ProbeAnswer {
	answer := &pb.ProbeAnswer{}
	var wg panics.WaitGroup
	for _, ip := range ips {
		p := &pb.ProbedAddress{Ip: ip.AsSlice()}
		answer.Floating = append(answer.Floating, p)
		wg.Go(func() { probeTCP(ctx, p, ip, floatingkernel.OfFamily([]netip.Addr{holderAddr.Unmap()}, ip), port) })
	}
	wg.Wait()
	return answer
}

// probeTCP notes in p whether ip answers, and otherwise whether the holder's own address does.
func probeTCP(ctx context.Context, p *pb.ProbedAddress, ip, holderAddr netip.Addr, port uint16) {
	p.Reached = answersTCP(ctx, ip, discardPort)
	// The other port is probed only if necessary, because a task behind it would see the connection.
	if p.Reached {
		return
	}
	var wg panics.WaitGroup
	wg.Go(func() { p.HolderReached = answersTCP(ctx, holderAddr, port) })
	p.Reached = answersTCP(ctx, ip, port)
	wg.Wait()
}

// floatingRows returns what each node says about an address by gossip, such as whether it holds it.
func (a *Agent) floatingRows(id model.FloatingID) map[model.NodeID]floating.Row {
	const exceptNone = "" // DecodeRows leaves out the row of this node id
	return floating.DecodeRows(a.floatingIPs.gossip.Floating()[id], exceptNone)
}

// probedPort returns the TCP port to probe, both at the floating address and at the holder's own. It prefers a port
// that is published on all addresses, because the holder's firewall most likely admits that. Any would do, and it
// takes the highest.
func probedPort(set model.AssignmentSet) (port uint16) {
	for _, v := range set.Services {
		for _, p := range v.IngressPorts() {
			if p.Protocol == model.TCP && !p.HostIP.IsValid() {
				port = max(port, p.Published)
			}
		}
	}
	return cmp.Or(port, discardPort)
}

// answersTCP reports whether a host accepts or refuses a connection. Both prove that it is reached.
func answersTCP(ctx context.Context, ip netip.Addr, port uint16) bool {
	if !ip.IsValid() {
		return false
	}
	d := net.Dialer{Timeout: floatingDialTimeout}
	c, err := d.DialContext(ctx, "tcp", netip.AddrPortFrom(ip, port).String())
	if err == nil {
		c.Close()
	}
	return err == nil || errors.Is(err, syscall.ECONNREFUSED)
}

// FloatingFacts probes each floating address for doctor. If this node holds one, it asks another node to do so.
func (a *Agent) FloatingFacts(ctx context.Context) []doctor.Floating {
	all, _ := a.floatingStatus()
	facts := make([]doctor.Floating, len(all))
	var wg panics.WaitGroup
	semaphore := make(chan struct{}, parallelFloatingProbes)
	began := time.Now()
	for i, s := range all {
		wg.Go(func() {
			semaphore <- struct{}{}
			defer func() { <-semaphore }()
			facts[i] = doctor.Floating{Name: s.Address.Spec.Name, Unprobed: "other addresses have used up the time"}
			if time.Since(began) < floatingProbeWindow { // there is time left, so a real result replaces that
				facts[i] = a.floatingFact(ctx, s.Address, s.Held)
			}
		})
	}
	wg.Wait()
	return facts
}

// floatingFact finds the holder of one address, and has a node other than the holder probe it.
func (a *Agent) floatingFact(ctx context.Context, addr model.FloatingAddress, held bool) doctor.Floating {
	set, liveness, rows := a.Assigned(), a.parts.gossip.View().Nodes, a.floatingRows(addr.ID)
	f := doctor.Floating{Name: addr.Spec.Name, Routed: addr.Spec.Routed, Nodes: map[model.MAC]string{}}
	// Only a routed address has a Grant: the managers choose its holder, and Done means that its hook has succeeded.
	var holder model.NodeID
	if addr.Grant.Done {
		holder = addr.Grant.Node
	}
	// For both kinds of address, a living node may say by gossip that it is the holder. Each new holder takes a higher
	// Term, so the highest wins. Without a holder so far, the term to beat is 0.
	for id, r := range rows {
		f.Nodes[r.MAC] = set.Nodes[id].Name()
		if r.State.Holds() && liveness[id] != gossip.Dead && r.Term > rows[holder].Term {
			holder = id
		}
	}
	probers := []model.NodeID{set.Self}
	if held {
		holder, probers = set.Self, probersFor(addr.Spec, set, liveness)
	}
	if holder != "" {
		f.Holder = set.Nodes[holder].Name()
	}
	f.Unprobed = "no other node is there" // doctor reads it only if there are no probes
	for _, id := range probers {
		var answer *pb.ProbeAnswer
		var err error
		f.Prober = set.Nodes[id].Name()
		if id == set.Self {
			answer, err = a.ProbeFloating(ctx, addr.ID, holder)
		} else {
			answer, err = a.RequestProbe(ctx, &pb.ProbeRequest{From: string(id), Floating: string(addr.ID)})
		}
		f.Probes = probedAddresses(answer)
		if len(f.Probes) > 0 {
			break
		}
		f.Unprobed = f.Prober + " has no link for it"
		if err != nil {
			f.Unprobed = fmt.Sprintf("%s sent no probes: %q", f.Prober, oneLine(err))
			break
		}
	}
	return f
}

// probersFor returns some other nodes that are alive. Those that could hold the address come first.
func probersFor(spec model.FloatingSpec, set model.AssignmentSet, liveness map[model.NodeID]gossip.Liveness,
) []model.NodeID {
	var candidates, others []model.NodeID
	for _, id := range slices.Sorted(maps.Keys(set.Nodes)) {
		switch n := set.Nodes[id]; {
		case id == set.Self || liveness[id] == gossip.Dead:
		case spec.Matches(n):
			candidates = append(candidates, id)
		default:
			others = append(others, id)
		}
	}
	all := append(candidates, others...)
	return all[:min(len(all), maxFloatingProbers)]
}

func probedAddresses(answer *pb.ProbeAnswer) (out []doctor.FloatingProbe) {
	for _, m := range answer.GetFloating() {
		p := doctor.FloatingProbe{Reached: m.GetReached(), HolderReached: m.GetHolderReached()}
		p.IP, _ = netip.AddrFromSlice(m.GetIp())
		for _, mac := range m.GetMacs() {
			if len(mac) == len(model.MAC{}) {
				p.MACs = append(p.MACs, model.MAC(mac))
			}
		}
		out = append(out, p)
	}
	return out
}

// ARPBudget returns the limit that all ARP probes of this host share, or nil.
func (a *Agent) ARPBudget() *floating.Budget {
	if a.floatingIPs == nil {
		return nil
	}
	return a.floatingIPs.host.Budget
}
