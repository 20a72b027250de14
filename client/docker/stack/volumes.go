package stack

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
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

// filledVolumes returns the copies with files that a task might get.
func (p *Plan) filledVolumes(ctx context.Context) []*pb.ClusterVolume {
	all, _ := clusterVolumes(ctx, p.client)
	return only(all, func(v *pb.ClusterVolume) bool { return v.GetState() != "empty" && v.GetState() != "outdated" })
}

// readCopies reads the volumes of the nodes, if a new service has any.
func (p *Plan) readCopies(ctx context.Context) {
	addsVolumes := func(s *service) bool { return s.old == nil && s.Spec.Task.LocalVolumes() != nil }
	if slices.ContainsFunc(p.services, addsVolumes) {
		p.copies, _ = clusterVolumes(ctx, p.client) // they only serve warnings
	}
}

// nodeVolume is a volume on one node.
type nodeVolume struct {
	name, nodeName string
	node           model.NodeID
}

// findVolumes returns the volumes of a stack on all nodes, and those that it has only borrowed by name. It leaves out
// the volumes that a service mounts as external.
func (o objects) findVolumes(ctx context.Context, c ops.Client, stack string) (own, borrowed []nodeVolume, _ error) {
	declared := map[string]bool{}
	for _, s := range o.services {
		for _, m := range s.Spec.Task.Mounts {
			declared[m.Source] = m.Volume != nil && Of(m.Volume.Labels) == stack
		}
	}
	known, err := clusterVolumes(ctx, c)
	if err != nil {
		return nil, nil, err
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
			return nil, nil, fmt.Errorf("cannot list the volumes of node %s, so nothing is removed: %s",
				a.Node, ops.Message(a.Err))
		}
		for _, v := range a.Value {
			found := nodeVolume{v.GetName(), a.Node, a.ID}
			switch isDeclared, mounted := declared[v.GetName()]; {
			case isDeclared && !belongsTo(v, stack):
				borrowed = append(borrowed, found)
			case isDeclared, !mounted && Of(v.GetOptions().GetLabels()) == stack:
				own = append(own, found)
			}
		}
	}
	return own, borrowed, err
}

// belongsTo reports whether a stack, or the project of its name, has created a volume. If the volume has no such label,
// as after the import of a plain archive, its name tells.
func belongsTo(v *pb.Volume, stack string) bool {
	labels := v.GetOptions().GetLabels()
	if creator := cmp.Or(Of(labels), labels[ops.ProjectLabel]); creator != "" {
		return creator == stack
	}
	return strings.HasPrefix(v.GetName(), stack+"_")
}

// checkMayRemove returns an error if a node does not let the caller delete volumes. Only the node knows that, so it is
// asked to delete one that does not exist. Its name begins like the real one, which a certificate for stacks goes by.
func checkMayRemove(ctx context.Context, c ops.Client, volumes []nodeVolume) error {
	asked := map[nodeVolume]bool{}
	check := "permission-check-" + model.NewID()
	for _, v := range volumes {
		probe := v
		probe.name = check
		if stack := model.StackOfName(v.name); stack != "" {
			probe.name = stack + "_" + check
		}
		if asked[probe] {
			continue
		}
		asked[probe] = true
		if err := probe.delete(ctx, c); err != nil {
			reason := strings.ReplaceAll(ops.Message(err), probe.name, v.name)
			return explained("delete volumes on "+v.nodeName+", so nothing is removed", status.Error(status.Code(err), reason))
		}
	}
	return nil
}

// releasePatience is how long a node may need to let go of a task that has ended, or to report a deletion.
const releasePatience = 5 * time.Second

// removeVolumes deletes each volume that no other service or container uses.
func removeVolumes(ctx context.Context, c ops.Client, volumes []nodeVolume, begin func(Change)) error {
	what := func(v nodeVolume) string { return v.name + " on " + v.nodeName }
	for _, v := range volumes {
		begin(Change{Action: Removal, Kind: "volume", Name: what(v)})
	}
	err := parallel.Each(volumes, func(v nodeVolume) error {
		return explained("remove volume "+what(v), v.delete(ctx, c))
	})
	if err == nil && volumes != nil {
		awaitReportedAsGone(ctx, c, volumes)
	}
	return err
}

// awaitReportedAsGone gives the nodes time to report some deletions. Until then, a deploy would expect the old data.
func awaitReportedAsGone(ctx context.Context, c ops.Client, deleted []nodeVolume) {
	isDeleted := map[string]bool{}
	for _, v := range deleted {
		isDeleted[model.VolumeCopyID(v.name, v.node)] = true
	}
	isStale := func(v *pb.ClusterVolume) bool {
		id := model.VolumeCopyID(nameOf(v), model.NodeID(v.GetCopy().GetNode()))
		return isDeleted[id] && v.GetCopy().GetReport().GetHasData()
	}
	for began := time.Now(); time.Since(began) < releasePatience; {
		known, _ := clusterVolumes(ctx, c) // the volumes are gone in any case
		if !slices.ContainsFunc(known, isStale) || !wake.Sleep(ctx, pollPeriod) {
			return
		}
	}
}

func (v nodeVolume) delete(ctx context.Context, c ops.Client) error {
	conn, err := c.Dial(ctx)
	if err != nil {
		return err
	}
	node, err := relay.Dial(ctx, conn, string(v.node))
	if err != nil {
		return err
	}
	defer node.Close()
	for began := time.Now(); ; {
		_, err := pb.NewImagesClient(node).RemoveVolume(ctx, &pb.ObjectRef{Ref: v.name})
		inUse := status.Code(err) == codes.FailedPrecondition
		if !inUse || time.Since(began) > releasePatience || !wake.Sleep(ctx, pollPeriod) {
			return unlessGone(err)
		}
	}
}
