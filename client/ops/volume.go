package ops

import (
	"cmp"
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Volumes returns the volumes of the node, or only the one with a name.
func (c Client) Volumes(ctx context.Context, name string, sizes bool) ([]*pb.Volume, error) {
	conn, err := c.nodeConn(ctx)
	if err != nil {
		return nil, err
	}
	list, err := pb.NewImagesClient(conn).ListVolumes(ctx, &pb.ListVolumesRequest{Name: name, Sizes: sizes})
	return list.GetVolumes(), err
}

// VolumesByNode asks the chosen nodes for their volumes. Unlike the managers, they know the labels and all users.
func (c Client) VolumesByNode(ctx context.Context, choose func(Node) bool) ([]Answer[[]*pb.Volume], error) {
	return askNodes(ctx, c, choose, listTimeout, func(ctx context.Context, api nodeAPI) ([]*pb.Volume, error) {
		list, err := api.ListVolumes(ctx, &pb.ListVolumesRequest{})
		return list.GetVolumes(), err
	})
}

// ListClusterVolumes returns the volumes of all nodes, or those with a name. They are ordered by name and node.
func ListClusterVolumes(ctx context.Context, c pb.ControlClient, name string, sizes bool) ([]*pb.ClusterVolume, error) {
	all, err := allPages(func(token string) ([]*pb.ClusterVolume, string, error) {
		req := &pb.ListClusterVolumesRequest{PageSize: pageSize, PageToken: token, Name: name, Sizes: sizes}
		r, err := c.ListClusterVolumes(ctx, req)
		return r.GetVolumes(), r.GetNextPageToken(), err
	})
	slices.SortFunc(all, func(a, b *pb.ClusterVolume) int {
		return cmp.Or(cmp.Compare(a.GetCopy().GetReport().GetName(), b.GetCopy().GetReport().GetName()),
			cmp.Compare(a.GetNodeName(), b.GetNodeName()))
	})
	return all, err
}

// VolumeWarnings returns a line for each volume of a sandbox whose current data is, or may be, on another node, and
// for each that gets a second writer.
func (c Client) VolumeWarnings(ctx context.Context, spec model.TaskSpec) []string {
	req := &pb.VolumeNames{}
	for _, u := range spec.LocalVolumes() {
		if !slices.Contains(req.Names, u.Name) {
			req.Names = append(req.Names, u.Name)
		}
	}
	if req.Names == nil {
		return nil
	}
	conn, err := c.nodeConn(ctx)
	if err != nil {
		return nil // the start fails, too
	}
	r, _ := pb.NewImagesClient(conn).CheckVolumes(ctx, req) // it only serves warnings
	return slices.Concat(r.GetWarnings(), secondWriters(spec, r.GetWriters()))
}

// ListHolds returns the mounts whose data keeps the slots of some services, or of all, on their nodes.
func ListHolds(ctx context.Context, c pb.ControlClient, services []string) ([]*pb.Hold, error) {
	return allPages(func(token string) ([]*pb.Hold, string, error) {
		r, err := c.ListHolds(ctx, &pb.ListHoldsRequest{PageSize: pageSize, PageToken: token, Services: services})
		return r.GetHolds(), r.GetNextPageToken(), err
	})
}
