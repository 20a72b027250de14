package controlapi

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/manager/fanout"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	// probesAtOnce is the number of nodes that are asked at the same time. Each that has a link asks the LAN.
	probesAtOnce = 8
	// probeTimeout limits the time for the answers of these nodes.
	probeTimeout = 5 * time.Second
)

// FloatingFunc asks a node whether it has a link for a floating address, and whether a host answers for it there.
type FloatingFunc func(context.Context, model.Node, *pb.FloatingSpec) (*pb.FloatingAnswer, error)

// floatingAsker is a Backend that can ask nodes about floating addresses.
type floatingAsker interface {
	FloatingProbes() (probe FloatingFunc, done func())
}

// unfit returns the reason why a node may not hold an address, or "".
func unfit(spec model.FloatingSpec, n model.Node) string {
	// A node reconnects to report a new link, so only its probe tells whether a disconnected one is away.
	mayAnswer := n.Status.State == model.NodeReady || n.Status.State == model.NodeDisconnected
	switch {
	case !mayAnswer:
		return "it is " + n.Status.State.String()
	case n.Description.OutboundOnly && len(spec.Constraints) == 0:
		return "it is outbound-only: choose the nodes of one LAN with --constraint"
	case !spec.Matches(n):
		return "it does not meet the constraints"
	case !spec.Admits(n):
		return "its availability is " + n.Spec.Availability.String()
	}
	return ""
}

// checkHolders returns an error unless one of the nodes could hold an address. If that is new, no host may
// answer for it.
func (s *Server) checkHolders(ctx context.Context, spec model.FloatingSpec, nodes iter.Seq[model.Node],
	isNew bool) error {
	var fit []model.Node
	var unfitWhy, linkWhy string // the first of each
	all := slices.SortedFunc(nodes, func(a, b model.Node) int { return cmp.Compare(a.Name(), b.Name()) })
	for _, n := range all {
		if why := unfit(spec, n); why != "" {
			unfitWhy = cmp.Or(unfitWhy, n.Name()+": "+why)
		} else {
			fit = append(fit, n)
		}
	}
	for group := range slices.Chunk(fit, probesAtOnce) {
		linked := false
		for i, a := range s.probe(ctx, spec, group) {
			if isNew && len(a.GetUsed()) > 0 {
				return status.Errorf(codes.FailedPrecondition, "%s is in use: the host with the MAC address %s "+
					"answers for it on %.15s of node %s: choose a free one",
					net.IP(a.GetUsed()), net.HardwareAddr(a.GetMac()), oneLine(a.GetInterface()), group[i].Name())
			}
			linked = linked || a.GetInterface() != ""
			linkWhy = cmp.Or(linkWhy, fmt.Sprintf("%s: %.200s", group[i].Name(), oneLine(a.GetWhyNot())))
		}
		if linked {
			return nil
		}
	}
	switch why := cmp.Or(linkWhy, unfitWhy); len(all) {
	case 0:
		return status.Errorf(codes.FailedPrecondition, "there is no other node that could hold address %s", spec.Name)
	case 1:
		return status.Errorf(codes.FailedPrecondition, "address %s cannot be on node %s", spec.Name, why)
	default:
		return status.Errorf(codes.FailedPrecondition, "none of %d nodes can take address %s; %s",
			len(all), spec.Name, why)
	}
}

// probe returns the answers of nodes.
func (s *Server) probe(ctx context.Context, spec model.FloatingSpec, nodes []model.Node) []*pb.FloatingAnswer {
	asker, ok := s.b.(floatingAsker)
	if !ok {
		return []*pb.FloatingAnswer{{WhyNot: "it cannot be asked"}}
	}
	ask, done := asker.FloatingProbes()
	defer done()
	answers := make([]*pb.FloatingAnswer, len(nodes))
	fanout.Ask(ctx, s.b.View, nodes, fanout.Limits{Timeout: probeTimeout, Retry: probeTimeout},
		func(ctx context.Context, n model.Node) (*pb.FloatingAnswer, error) {
			return ask(ctx, n, wire.FloatingSpecToProto(spec))
		},
		func(n model.Node, a *pb.FloatingAnswer, err error) {
			switch {
			case err != nil && n.Status.State != model.NodeReady:
				a = &pb.FloatingAnswer{WhyNot: "it is " + n.Status.State.String()}
			case err != nil:
				a = &pb.FloatingAnswer{WhyNot: status.Convert(err).Message()}
			}
			answers[slices.IndexFunc(nodes, func(o model.Node) bool { return o.ID == n.ID })] = a
		})
	return answers
}
