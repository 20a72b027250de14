package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Network is a network of this node or of the cluster.
type Network struct {
	model.Network
	Local  bool
	Used   bool              // set only by MarkUsed
	status *pb.NetworkStatus // nil for a network of the node
}

// Scope returns "node" or "cluster".
func (n Network) Scope() string {
	if n.Local {
		return "node"
	}
	return "cluster"
}

// owner returns the owner of the network, to be used within a sentence.
func (n Network) owner() string {
	if n.Local {
		return "this node"
	}
	return "the cluster"
}

// Predefined reports whether every node has the network.
func (n Network) Predefined() bool {
	return n.Local && slices.Contains(driver.Predefined(), n.Spec.Name)
}

// NetworkSet has the networks of this node and of its cluster.
type NetworkSet struct {
	All []Network
	// ClusterErr is the reason why the cluster's networks are missing. It is nil if they are there, or if the node is
	// outside any cluster.
	ClusterErr error
}

// Networks reads all networks of the node, and the selected ones of its cluster. If only the node answers, the result is
// incomplete but still useful.
func (c Client) Networks(ctx context.Context, anyOf *pb.Selector) (NetworkSet, error) {
	set, err := c.NodeNetworks(ctx)
	if err != nil {
		return set, err
	}
	control, err := c.control(ctx)
	if err != nil {
		return set, err
	}
	if err := set.addOfCluster(ctx, control, anyOf); err != nil && !c.InNoCluster(ctx, err) {
		set.ClusterErr = err
	}
	ordered.SortBy(set.All, func(n Network) string { return ordered.NaturalKey(n.Spec.Name) })
	return set, nil
}

// NodeNetworks reads the networks of the node. A manager elsewhere shows none.
func (c Client) NodeNetworks(ctx context.Context) (set NetworkSet, _ error) {
	if c.Remote != nil {
		return set, nil
	}
	local, err := c.Local(ctx)
	if err != nil {
		return set, err
	}
	r, err := local.ListNetworks(ctx, &pb.ListNetworksRequest{})
	if err != nil {
		return set, err
	}
	err = set.add(r.GetNetworks(), true, nil)
	return set, err
}

// ClusterNetworks reads the selected networks of the cluster, with the managers' notes about them.
func ClusterNetworks(ctx context.Context, control pb.ControlClient, anyOf *pb.Selector) ([]Network, error) {
	var set NetworkSet
	err := set.addOfCluster(ctx, control, anyOf)
	return set.All, err
}

func (s *NetworkSet) addOfCluster(ctx context.Context, control pb.ControlClient, anyOf *pb.Selector) error {
	list, statuses, err := listNetworks(ctx, control, anyOf)
	return cmp.Or(err, s.add(list, false, statuses))
}

func (s *NetworkSet) add(list []*pb.Network, local bool, statuses map[string]*pb.NetworkStatus) error {
	for _, m := range list {
		n, err := wire.NetworkFromProto(m)
		if err != nil {
			return err
		}
		s.All = append(s.All, Network{Network: n, Local: local, status: statuses[m.GetId()]})
	}
	return nil
}

// InNoCluster reports whether the control API refused a request because the node is outside any cluster. Workers
// refuse with the same code.
func (c Client) InNoCluster(ctx context.Context, err error) bool {
	if status.Code(err) != codes.FailedPrecondition {
		return false
	}
	info, infoErr := c.info(ctx)
	return infoErr == nil && info.GetState() == "inactive"
}

// Find resolves a reference: a full id, then an exact name, then a unique prefix of an id.
func (s NetworkSet) Find(ref string) (Network, error) {
	for _, match := range []func(n Network) bool{
		func(n Network) bool { return string(n.ID) == ref },
		func(n Network) bool { return n.Spec.Name == ref },
		func(n Network) bool { return refs.MeansID(ref, n.ID) },
	} {
		var found []Network
		for _, n := range s.All {
			if match(n) {
				found = append(found, n)
			}
		}
		switch len(found) {
		case 0:
			continue
		case 1:
			return found[0], nil
		}
		return Network{}, fmt.Errorf("%q means %d networks (%s): give more of the id", ref, len(found), describe(found))
	}
	if s.ClusterErr != nil {
		info := wire.ErrorInfo{Reason: wire.ErrorInfoOf(s.ClusterErr).Reason}
		return Network{}, info.Status(status.Code(s.ClusterErr),
			fmt.Sprintf("this node has no network %q, and the cluster could not be asked: %s",
				ref, Message(s.ClusterErr)))
	}
	return Network{}, status.Errorf(codes.NotFound, "no network %q: `swarmnet network ls` lists them", ref)
}

func describe(nets []Network) string {
	out := make([]string, len(nets))
	for i, n := range nets {
		out[i] = fmt.Sprintf("%s %s of %s", model.ShortID(n.ID), n.Spec.Name, n.owner())
	}
	return strings.Join(out, ", ")
}

// Network returns the network with a reference.
func (c Client) Network(ctx context.Context, ref string) (Network, error) {
	set, err := c.Networks(ctx, Meaning(ref))
	if err != nil {
		return Network{}, err
	}
	return set.Find(ref)
}
