package controlapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// ListHolds returns the mounts whose data keeps slots on their nodes.
func (s *Server) ListHolds(ctx context.Context, req *pb.ListHoldsRequest) (*pb.ListHoldsResponse, error) {
	p, err := s.page(ctx, req)
	if err != nil {
		return nil, err
	}
	named := map[model.ServiceID]bool{}
	for _, ref := range req.GetServices() {
		svc, err := found(p.v.FindService(ref))
		if err != nil {
			return nil, err
		}
		named[svc.ID] = true
	}
	isSelected := func(svc *model.Service) bool { return !svc.Removing && (len(named) == 0 || named[svc.ID]) }
	byName := func(a, b *model.Service) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) }
	var holds []*pb.Hold
	f := volumeplacement.In(p.v)
	for _, svc := range slices.SortedFunc(filter(p.v.Shared().Services(), isSelected), byName) {
		holds = append(holds, holdsOf(p.v, f, svc)...)
	}
	out := &pb.ListHoldsResponse{}
	fillPage(s, p, slices.Values(holds), into(&out.Holds, func(h *pb.Hold) *pb.Hold { return h }))
	out.NextPageToken = p.next
	return out, nil
}

// holdsOf returns the holds of a service's slots, including those that are scaled down: they return to their nodes.
func holdsOf(v *state.State, f volumeplacement.Finder, svc *model.Service) (out []*pb.Hold) {
	if !svc.Spec.Mode.HasSlots() || !svc.Spec.Task.HasData() {
		return nil
	}
	var numbers []uint32
	for sl := range v.Slots(svc.ID) {
		numbers = append(numbers, sl.Number)
	}
	for t := range v.Shared().TasksByService(svc.ID) { // a new slot has no record, but may wait for old data
		numbers = append(numbers, t.Slot)
	}
	slices.Sort(numbers)
	for _, number := range slices.Compact(numbers) {
		t := svc.NextTask(number)
		for _, h := range f.Holds(&t) {
			m := &pb.Hold{
				Service: svc.Spec.Name, Slot: number, Node: string(h.Node), NodeName: f.Name(h.Node),
				Target: h.Target, Kind: "anonymous",
			}
			if !h.Anonymous() {
				node, _ := v.Node(h.Node)
				only := t
				only.Node = h.Node
				only.Spec.Mounts = []model.Mount{h.Mount}
				m.Kind = h.Type.String()
				m.Source = only.SpecOn(node).Mounts[0].Source
			}
			out = append(out, m)
		}
	}
	return out
}
