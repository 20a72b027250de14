package ops

import (
	"context"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// LackingLoadedImages returns the names of the services whose image comes from no registry, and is not on this node.
func (c Client) LackingLoadedImages(ctx context.Context) (names []string, _ error) {
	conn, err := c.nodeConn(ctx)
	if err != nil {
		return nil, err
	}
	services, err := c.Services(ctx, nil)
	if err != nil {
		return nil, err
	}
	records, err := pb.NewImageTagsClient(conn).ListTags(ctx, &pb.ListTagsRequest{})
	if err != nil && !keepsNoRecords(err) {
		return nil, err
	}
	local, _ := pb.NewImagesClient(conn).ListImages(ctx, &pb.ListImagesRequest{}) // without containerd, it has none
	for _, s := range services {
		ref, err := model.ParseImage(s.Spec.Task.Image())
		if err == nil && wasLoaded(ref, records.GetTags()) && !listsImage(local, ref) {
			names = append(names, s.Spec.Name)
		}
	}
	return names, ctx.Err()
}

func wasLoaded(ref model.ImageRef, records []*pb.ImageTag) bool {
	isVersion := func(l *pb.ImageLoad) bool { return ref.Digest == "" || ref.Digest == l.GetDigest() }
	for _, t := range records {
		loaded := slices.ContainsFunc(t.GetLoads(), isVersion) || slices.Contains(t.GetFormer(), ref.Digest)
		pushed := ref.Digest != "" && ref.Digest == t.GetRegistryDigest()
		if t.GetName() == ref.Short() && loaded && !pushed {
			return true
		}
	}
	return strings.HasPrefix(ref.Repository(), "localhost/")
}

func listsImage(list *pb.ImageList, ref model.ImageRef) bool {
	return slices.ContainsFunc(list.GetImages(), func(m *pb.Image) bool {
		if ref.Digest != "" {
			return m.GetDigest() == ref.Digest
		}
		return m.GetRepository()+":"+m.GetTag() == ref.Short()
	})
}
