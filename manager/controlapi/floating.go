package controlapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// floatingToProto converts an address, with what the state knows now of the nodes that have reported.
func floatingToProto(v *state.State, a model.FloatingAddress) *pb.FloatingAddress {
	stored := a.Reports
	a.Reports = v.ShownReports(a)
	for i, r := range stored {
		n, _ := v.Node(r.Node)
		a.Reports[i].NodeName = n.Name()
		onlyClaims := r.Interface == "" && r.Problem == "" && r.Node != a.Grant.Node
		if n.Status.State != model.NodeReady && !onlyClaims {
			a.Reports[i].Problem = "the managers have lost contact with this node"
		}
	}
	return wire.FloatingAddressToProto(a)
}

func (s *Server) CreateFloatingAddress(ctx context.Context, req *pb.CreateFloatingAddressRequest,
) (*pb.FloatingAddress, error) {
	spec, err := floatingSpec(req.GetSpec())
	if err != nil {
		return nil, err
	}
	v, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	a := model.FloatingAddress{ID: model.FloatingID(wire.NewID(ctx, "address", spec.Name)), Spec: spec}
	create := state.CreateFloating{Address: a}
	if err = try(v, create); err == nil {
		err = s.checkHolders(ctx, spec, v.Nodes(), true)
	}
	if err == nil {
		_, _, err = s.write(ctx, create)
	}
	v = s.b.View()
	if now, ok := v.FloatingAddress(a.ID); ok { // even after an error: this request has created it before
		return floatingToProto(v, now), nil
	}
	if err != nil {
		return nil, err
	}
	return floatingToProto(v, a), nil // another caller has removed it since
}

// try returns the error with which a state would reject a command.
func try(v *state.State, cmd state.Command) error {
	return Rejection(state.NewDraft(v, time.Now()).Do(cmd))
}

// floatingSpec converts a requested spec, and checks its size.
func floatingSpec(m *pb.FloatingSpec) (model.FloatingSpec, error) {
	spec, err := wire.FloatingSpecFromProto(m)
	if err != nil {
		return spec, malformed(err)
	}
	if err := limits.Floating(spec).Check(); err != nil {
		return spec, status.Error(codes.InvalidArgument, err.Error())
	}
	return spec, nil
}

func (s *Server) ListFloatingAddresses(ctx context.Context, _ *pb.ListFloatingAddressesRequest,
) (*pb.ListFloatingAddressesResponse, error) {
	v, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	out := &pb.ListFloatingAddressesResponse{Revision: v.Revision()}
	for a := range v.FloatingAddresses() {
		out.Addresses = append(out.Addresses, floatingToProto(v, a))
	}
	return out, nil
}

func (s *Server) findFloating(ctx context.Context, ref string) (*state.State, model.FloatingAddress, error) {
	v, a, err := lookUp(ctx, s, (*state.State).FindFloating, ref)
	return v, a, err
}

// floatingIn returns an address after a write, which may have failed.
func floatingIn(v *state.State, id model.FloatingID, err error) (*pb.FloatingAddress, error) {
	if err != nil {
		return nil, err
	}
	a, err := found(v.FindFloating(string(id)))
	if err != nil {
		return nil, err
	}
	return floatingToProto(v, a), nil
}

func (s *Server) GetFloatingAddress(ctx context.Context, req *pb.ObjectRef) (*pb.FloatingAddress, error) {
	v, a, err := s.findFloating(ctx, req.GetRef())
	return floatingIn(v, a.ID, err)
}

func (s *Server) UpdateFloatingAddress(ctx context.Context, req *pb.UpdateFloatingAddressRequest,
) (*pb.FloatingAddress, error) {
	var id model.FloatingID
	v, err := s.update(ctx, nil, req.GetVersion(), func(v *state.State) (edit, error) {
		a, err := found(v.FindFloating(req.GetRef()))
		if err != nil {
			return edit{}, err
		}
		next, err := merge(wire.FloatingSpecToProto(a.Spec), req.GetSpec(), req.GetUpdateMask())
		if err != nil {
			return edit{}, err
		}
		spec, err := floatingSpec(next.(*pb.FloatingSpec))
		if err != nil {
			return edit{}, err
		}
		id = a.ID
		version := basis(req.GetVersion(), a.Meta.Updated, next, req.GetSpec())
		cmd := state.UpdateFloating{ID: id, Spec: spec, Version: version}
		moves := spec.Interface != a.Spec.Interface || !slices.Equal(spec.Constraints, a.Spec.Constraints)
		if err = try(v, cmd); err == nil && moves {
			err = s.checkHolders(ctx, spec, v.Nodes(), false)
		}
		return edit{cmd, a.Meta.Updated}, err
	})
	return floatingIn(v, id, err)
}

func (s *Server) MoveFloatingAddress(ctx context.Context, req *pb.MoveFloatingAddressRequest,
) (*pb.FloatingAddress, error) {
	v, a, err := s.findFloating(ctx, req.GetRef())
	if err != nil {
		return nil, err
	}
	holder, _ := a.Holder()
	move := state.MoveFloating{ID: a.ID}
	others := filter(v.Nodes(), func(n model.Node) bool { return n.ID != holder.Node })
	if req.GetNode() != "" {
		n, err := found(v.FindNode(req.GetNode()))
		if err != nil || n.ID == holder.Node {
			return floatingIn(v, a.ID, err)
		}
		move.To, others = n.ID, slices.Values([]model.Node{n})
	}
	err = try(v, move)
	if err == nil || a.Spec.Routed { // a node knows best why it has no claim
		err = cmp.Or(s.checkHolders(ctx, a.Spec, others, false), err)
	}
	if err == nil {
		v, _, err = s.write(ctx, move)
	}
	return floatingIn(v, a.ID, err)
}

func (s *Server) RemoveFloatingAddress(ctx context.Context, req *pb.ObjectRef,
) (*pb.RemoveFloatingAddressResponse, error) {
	_, a, err := s.findFloating(ctx, req.GetRef())
	if err == nil {
		_, _, err = s.write(ctx, state.RemoveFloating{ID: a.ID})
	}
	if err != nil {
		return nil, err
	}
	return &pb.RemoveFloatingAddressResponse{}, nil
}
