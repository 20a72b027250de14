package session

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// reportUse tells the managers of a recovered cluster the addresses in the last set, if they want them. It must precede
// the stream, whose first set would lack the sandboxes that are younger than the backup.
func (s *Session) reportUse(ctx context.Context, c pb.DispatcherClient) error {
	r, err := c.ReportUse(ctx, &pb.ReportUseRequest{})
	if r.GetWanted() {
		_, err = c.ReportUse(ctx, &pb.ReportUseRequest{Use: wire.AddressUseToProto(addressUse(s.Read().Set))})
	}
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		return err
	}
	if err != nil && r.GetWanted() { // a refusal must not keep the node out of its cluster
		s.cfg.Logger.Error("the managers refuse the addresses that this node uses", "err", err)
	}
	return nil
}

// addressUse returns the report for a set.
func addressUse(set model.AssignmentSet) (u model.AddressUse) {
	for _, id := range slices.Sorted(maps.Keys(set.Tasks)) {
		if t := set.Tasks[id]; t.Standalone() {
			u.Sandboxes = append(u.Sandboxes, t)
		} else if !t.Status.State.Terminal() {
			u.Grace = max(u.Grace, cmp.Or(t.Spec.StopGracePeriod, model.DefaultStopGracePeriod))
			if t.Wanted() && t.Status.State == model.TaskRunning && t.Spec.Container != nil {
				u.Running = append(u.Running, forReport(t))
			}
		}
	}
	seen := func(network int, addrs []netip.Prefix) {
		for _, p := range addrs {
			u.Networks[network].Addrs = append(u.Networks[network].Addrs, p.Addr())
		}
	}
	index := map[model.NetworkID]int{}
	for i, id := range slices.Sorted(maps.Keys(set.Networks)) {
		index[id], u.Networks = i, append(u.Networks, model.NetworkAttachment{Network: id})
		if set.Networks[id].Spec.Ingress {
			for _, node := range slices.Sorted(maps.Keys(set.Nodes)) {
				seen(i, set.Nodes[node].Ingress)
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(set.Endpoints)) {
		e := set.Endpoints[id]
		if e.Node == set.Self {
			u.Endpoints = append(u.Endpoints, e.Endpoint)
		} else if i, ok := index[e.Network]; ok {
			seen(i, e.Addrs)
		}
	}
	return u
}

// forReport returns what the managers need to keep a task. The whole specs of a node might not fit into one log entry.
func forReport(t model.Task) model.Task {
	return model.Task{
		ID: t.ID, Service: t.Service, Slot: t.Slot, Owner: t.Owner, Ports: t.Ports,
		Desired: t.Desired, Status: t.Status,
		Spec: model.TaskSpec{
			Container: &model.Container{Image: t.Spec.Image()}, Mounts: t.Spec.Mounts, NodeLoss: t.Spec.NodeLoss,
		},
	}
}
