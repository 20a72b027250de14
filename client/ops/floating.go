package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/spec/privateports"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// FloatingAddresses returns the floating addresses, sorted by name.
func (c Client) FloatingAddresses(ctx context.Context) ([]model.FloatingAddress, error) {
	control, err := c.control(ctx)
	if err != nil {
		return nil, err
	}
	return ListFloatingAddresses(ctx, control)
}

// ListFloatingAddresses is FloatingAddresses for a connection.
func ListFloatingAddresses(ctx context.Context, control pb.ControlClient) ([]model.FloatingAddress, error) {
	r, err := control.ListFloatingAddresses(ctx, &pb.ListFloatingAddressesRequest{})
	if err != nil {
		return nil, err
	}
	out, err := ordered.Convert(r.GetAddresses(), wire.FloatingAddressFromProto)
	if err != nil {
		return nil, err
	}
	ordered.SortBy(out, func(a model.FloatingAddress) string { return ordered.NaturalKey(a.Spec.Name) })
	return out, nil
}

// floating makes a call that returns a floating address.
func (c Client) floating(ctx context.Context, call func(pb.ControlClient) (*pb.FloatingAddress, error),
) (model.FloatingAddress, error) {
	control, err := c.control(ctx)
	if err != nil {
		return model.FloatingAddress{}, err
	}
	m, err := call(control)
	if err != nil {
		return model.FloatingAddress{}, err
	}
	return wire.FloatingAddressFromProto(m)
}

// FloatingAddress returns the floating address with a name, an id or an IP address.
func (c Client) FloatingAddress(ctx context.Context, ref string) (model.FloatingAddress, error) {
	return c.floating(ctx, func(control pb.ControlClient) (*pb.FloatingAddress, error) {
		return control.GetFloatingAddress(ctx, &pb.ObjectRef{Ref: ref})
	})
}

// CreateFloatingAddress creates a floating address. It does not wait for a holder.
func (c Client) CreateFloatingAddress(ctx context.Context, s model.FloatingSpec) (model.FloatingAddress, error) {
	return c.floating(ctx, func(control pb.ControlClient) (*pb.FloatingAddress, error) {
		return control.CreateFloatingAddress(ctx, &pb.CreateFloatingAddressRequest{Spec: wire.FloatingSpecToProto(s)})
	})
}

// UpdateFloatingAddress changes the spec of a floating address. It begins again if the address changes meanwhile.
func (c Client) UpdateFloatingAddress(ctx context.Context, ref string, change func(*model.FloatingSpec) error,
) (a model.FloatingAddress, err error) {
	err = RepeatEdit(ctx, func() error {
		a, err = c.FloatingAddress(ctx, ref)
		if err == nil {
			err = change(&a.Spec)
		}
		if err != nil {
			return err
		}
		a, err = c.floating(ctx, func(control pb.ControlClient) (*pb.FloatingAddress, error) {
			return control.UpdateFloatingAddress(ctx, &pb.UpdateFloatingAddressRequest{
				Ref: string(a.ID), Spec: wire.FloatingSpecToProto(a.Spec), Version: a.Meta.Updated,
			})
		})
		return err
	})
	return a, err
}

// MoveFloatingAddress asks the holder to hand an address to a node, or to any other if node is empty. It does not wait.
func (c Client) MoveFloatingAddress(ctx context.Context, ref, node string) (model.FloatingAddress, error) {
	return c.floating(ctx, func(control pb.ControlClient) (*pb.FloatingAddress, error) {
		return control.MoveFloatingAddress(ctx, &pb.MoveFloatingAddressRequest{Ref: ref, Node: node})
	})
}

// RemoveFloatingAddress removes a floating address.
func (c Client) RemoveFloatingAddress(ctx context.Context, ref string) error {
	control, err := c.control(ctx)
	if err == nil {
		_, err = control.RemoveFloatingAddress(ctx, &pb.ObjectRef{Ref: ref})
	}
	return err
}

const (
	holderTimeout = 30 * time.Second
	// routedTimeout also covers a hook that hangs.
	routedTimeout = 45 * time.Second
	holderPoll    = 50 * time.Millisecond
	// releaseTimeout bounds the wait for a former holder, because the report of a failed node stays for a while.
	releaseTimeout = 5 * time.Second
)

// AwaitHolder waits until a node that accept agrees to holds a floating address, and returns its report.
//
// It also waits until the former holder has released the address. Until then, that host's own connections to the
// address have it as their source, so they hang when it goes.
func (c Client) AwaitHolder(ctx context.Context, id model.FloatingID, accept func(model.FloatingReport) bool,
) (model.FloatingReport, error) {
	var taken time.Time
	var tried model.NodeID // the first node that was seen to have a grant for its hook
	for began := time.Now(); ; time.Sleep(holderPoll) {
		a, err := c.FloatingAddress(ctx, string(id))
		if err != nil {
			return model.FloatingReport{}, err
		}
		timeout := holderTimeout
		if a.Spec.Routed {
			timeout = routedTimeout
		}
		if tried == "" && !a.Grant.Done {
			tried = a.Grant.Node
		}
		late := time.Since(began) >= timeout
		passedOver := tried != "" && tried != a.Grant.Node && a.Grant.Done
		r, held := a.Holder()
		switch {
		case held && accept(r):
			if taken.IsZero() {
				taken = time.Now()
			}
			former := func(o model.FloatingReport) bool { return o.Node != r.Node && o.Interface != "" }
			if !slices.ContainsFunc(a.Reports, former) || time.Since(taken) >= releaseTimeout {
				return r, nil
			}
		case held && a.Spec.Routed && (late || passedOver):
			why := cmp.Or(a.Problem(), "see `swarmnet doctor`")
			if failed, _ := a.ReportOf(tried); failed.Problem != "" {
				why = failed.NodeName + ": " + failed.Problem
			}
			return r, fmt.Errorf("address %s stays on node %s: %s", a.Spec.Name, r.NodeName, why)
		case !late:
		case held:
			return r, fmt.Errorf("address %s is still on node %s after %s: see `swarmnet doctor` there",
				a.Spec.Name, r.NodeName, timeout)
		default:
			return r, fmt.Errorf("address %s has no holder after %s: %s",
				a.Spec.Name, timeout, a.Problem())
		}
	}
}

// markPrivatePorts makes the ports on the mesh private whose address is not a floating IP of the cluster.
func markPrivatePorts(ctx context.Context, control pb.ControlClient, spec *model.ServiceSpec) error {
	if !slices.ContainsFunc(spec.Ports, model.PortSpec.Floats) {
		return nil
	}
	floating, err := ListFloatingAddresses(ctx, control)
	if err != nil {
		return err
	}
	spec.Ports = privateports.MarkNotFloating(spec.Ports, floating)
	return nil
}
