package daemon

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/doctor"
	doctorkernel "github.com/swarmnet/swarmnet/doctor/kernel"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Doctor tests a path in both directions. For the way back, a node asks a manager to have another node probe it. In
// that request, From is the node that sends the probes. To is the asking node, which the manager fills in.

// maxActiveProbes limits the requests for probes that a node works on at the same time.
const maxActiveProbes = 32

// probeRequester returns the function with which doctor makes another node probe this one.
func probeRequester(a *agent.Agent) func(context.Context, model.Node, doctorkernel.Request) (doctorkernel.Reply, error) {
	return func(ctx context.Context, n model.Node, req doctorkernel.Request) (r doctorkernel.Reply, _ error) {
		// Published is a port of the routing mesh to probe, too. Silent are the ports of n that have not answered this
		// node. For those, n reports the firewall rules that may be the cause.
		m := &pb.ProbeRequest{From: string(n.ID), Published: uint32(req.Published)}
		for _, p := range req.Silent {
			m.Silent = append(m.Silent, probeToProto(doctor.Probe{Port: p}))
		}
		answer, err := a.RequestProbe(ctx, m)
		if err != nil {
			return r, errors.New(printable(status.Convert(err).Message()))
		}
		for _, p := range answer.GetPorts() {
			r.Probes = append(r.Probes, probeFromProto(p))
		}
		for _, b := range answer.GetBlocks() {
			r.Blocks = append(r.Blocks,
				firewall.Block{Cause: printable(b.GetCause()), Cure: printable(b.GetCure()), Certain: b.GetCertain()})
		}
		return r, nil
	}
}

// answerProbe handles the node RPC with which another node asks this one to probe it. The asking node shows its errors,
// so "it" in them is this node.
func (d *daemon) answerProbe(ctx context.Context, m *pb.ProbeRequest) (*pb.ProbeAnswer, error) {
	defer d.activeProbes.Add(-1)
	if d.activeProbes.Add(1) > maxActiveProbes {
		return nil, errors.New("it is busy with probes of other nodes")
	}
	a, err := d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	if m.GetKnocks() != nil { // only SYN probes to the asker's published ports
		return a.Knock(ctx, m)
	}
	if id := model.FloatingID(m.GetFloating()); id != "" { // only a floating IP that the asker holds
		return a.ProbeFloating(ctx, id, model.NodeID(m.GetTo()))
	}
	set := a.Assigned()
	asker, ok := set.Nodes[model.NodeID(m.GetTo())]
	if !ok {
		return nil, errors.New("it does not know this node yet")
	}
	self := set.Nodes[set.Self].Description
	observeCfg := doctorkernel.Config{NetnsDir: filepath.Join(d.cfg.RunDir, "netns"), PingGossip: a.PingGossip}
	if member := d.currentMember(); member != nil {
		observeCfg.VTEP = member.boundAddrs.VTEP
	}
	addClusterData(&observeCfg, set)
	req := doctorkernel.Request{Published: uint16(m.GetPublished())}
	// Reveal firewall rules only for the cluster's own ports, whichever ports the request names.
	for _, port := range nodePorts(observeCfg, self.GossipAddr.Port(), self.APIAddr) {
		if slices.ContainsFunc(m.GetSilent(), func(p *pb.ProbedPort) bool { return probeFromProto(p).Port == port }) {
			req.Silent = append(req.Silent, port)
		}
	}
	r, err := doctorkernel.Answer(ctx, observeCfg, asker, req)
	answer := &pb.ProbeAnswer{}
	for _, p := range r.Probes {
		answer.Ports = append(answer.Ports, probeToProto(p))
	}
	for _, b := range r.Blocks {
		answer.Blocks = append(answer.Blocks,
			&pb.FirewallBlock{Cause: printable(b.Cause), Cure: printable(b.Cure), Certain: b.Certain})
	}
	return answer, err
}

func probeToProto(p doctor.Probe) *pb.ProbedPort {
	return &pb.ProbedPort{Number: uint32(p.Port.Number), Protocol: p.Port.Protocol, Purpose: p.Port.For, Error: p.Err}
}

func probeFromProto(m *pb.ProbedPort) doctor.Probe {
	port := firewall.Port{Number: uint16(m.GetNumber()), Protocol: printable(m.GetProtocol()), For: m.GetPurpose()}
	return doctor.Probe{Port: port, Err: printable(m.GetError())}
}

// printable replaces control characters and invalid UTF-8 in a text that passes between nodes.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, s)
}
