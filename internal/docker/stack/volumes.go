package stack

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/ops"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func nameOf(v *pb.ClusterVolume) string { return v.GetCopy().GetReport().GetName() }

func clusterVolumes(ctx context.Context, c ops.Client) ([]*pb.ClusterVolume, error) {
	conn, err := c.Dial(ctx)
	if err != nil {
		return nil, err
	}
	return ops.ListClusterVolumes(ctx, pb.NewControlClient(conn), "", false)
}

// filledVolumes returns the copies with files that a task might get. Older managers know none.
func (p *Plan) filledVolumes(ctx context.Context) []*pb.ClusterVolume {
	all, _ := clusterVolumes(ctx, p.client)
	return only(all, func(v *pb.ClusterVolume) bool { return v.GetState() != "empty" && v.GetState() != "outdated" })
}

// readCopies reads the volumes of the nodes, if a new service has any.
func (p *Plan) readCopies(ctx context.Context) {
	addsVolumes := func(s *service) bool { return s.old == nil && s.Spec.Task.LocalVolumes() != nil }
	if slices.ContainsFunc(p.services, addsVolumes) {
		p.copies, _ = clusterVolumes(ctx, p.client) // older managers cannot tell
	}
}

// checkContainers warns if a new service will write to a volume beside a standalone container, as of a running project.
func (p *Plan) checkContainers() {
	added := only(p.services, func(s *service) bool { return s.old == nil && s.Spec.Task.WritableVolumes() != nil })
	for _, v := range p.copies {
		// The slots of services are named SERVICE.SLOT, and the managers warn of those.
		r := v.GetCopy().GetReport()
		if !r.GetWriting() || v.GetServices() != nil || strings.Contains(r.GetWriter(), ".") {
			continue
		}
		for _, s := range added {
			if slices.Contains(s.Spec.Task.WritableVolumes(), r.GetName()) {
				p.warn(s.At("volumes"), "container %s on %s also writes to volume %s: stop it, as with "+
					"`swarmnet --node %[2]s compose down`", r.GetWriter(), v.GetNodeName(), r.GetName())
			}
		}
	}
}

// nodeVolume is a volume on one node.
type nodeVolume struct {
	name, nodeName string
	node           swarmnet.NodeID
}

// findVolumes returns the volumes of a stack on all nodes. If a service mounts a volume, that mount tells whether the
// volume is the stack's or external. Otherwise the volume's own label does.
func (o objects) findVolumes(ctx context.Context, c ops.Client, stack string) (out []nodeVolume, _ error) {
	declared := map[string]bool{}
	for _, s := range o.services {
		for _, m := range s.Spec.Task.Mounts {
			declared[m.Source] = m.Volume != nil && Of(m.Volume.Labels) == stack
		}
	}
	known, err := clusterVolumes(ctx, c)
	if err != nil {
		return nil, err
	}
	answers, err := c.VolumesByNode(ctx, func(n ops.Node) bool {
		mayHaveSome := slices.ContainsFunc(known, func(v *pb.ClusterVolume) bool {
			return v.GetCopy().GetNode() == string(n.ID) &&
				(declared[nameOf(v)] || strings.HasPrefix(nameOf(v), stack+"_"))
		})
		return isReady(&n) || mayHaveSome
	})
	for _, a := range answers {
		if a.Err != nil {
			return nil, fmt.Errorf("cannot list the volumes of node %s, so nothing is removed: %s",
				a.Node, ops.Message(a.Err))
		}
		for _, v := range a.Value {
			ours, mounted := declared[v.GetName()]
			if ours || (!mounted && Of(v.GetOptions().GetLabels()) == stack) {
				out = append(out, nodeVolume{v.GetName(), a.Node, a.ID})
			}
		}
	}
	return out, err
}

// releasePatience is how long a node may need to let go of a task that has ended.
const releasePatience = 5 * time.Second

// remove deletes the volume, unless another service or a container uses it.
func (v nodeVolume) remove(ctx context.Context, c ops.Client, begin func(Change)) error {
	what := v.name + " on " + v.nodeName
	begin(Change{Action: Removal, Kind: "volume", Name: what})
	conn, err := c.Dial(ctx)
	if err != nil {
		return err
	}
	node, err := relay.Dial(ctx, conn, string(v.node))
	if err != nil {
		return explained("remove volume "+what, err)
	}
	defer node.Close()
	for began := time.Now(); ; {
		_, err := pb.NewImagesClient(node).RemoveVolume(ctx, &pb.ObjectRef{Ref: v.name})
		inUse := status.Code(err) == codes.FailedPrecondition
		if !inUse || time.Since(began) > releasePatience || !wake.Sleep(ctx, pollPeriod) {
			return explained("remove volume "+what, unlessGone(err))
		}
	}
}
