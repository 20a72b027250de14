package ops

import (
	"cmp"
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// ClusterImage is a version of an image under one name. Size and settings are those on the first of its nodes.
type ClusterImage struct {
	*pb.Image
	Nodes []string
}

func runsContainerd(n Node) bool { return n.Description.Containerd != "" }

// ImagesByNode lists the images of each node with containerd.
func (c Client) ImagesByNode(ctx context.Context) ([]Answer[*pb.ImageList], error) {
	list := func(ctx context.Context, api nodeAPI) (*pb.ImageList, error) {
		return api.ListImages(ctx, &pb.ListImagesRequest{})
	}
	answers, err := askNodes(ctx, c, runsContainerd, listTimeout, list)
	if err != nil {
		return nil, err
	}
	return answers, c.applyRecords(ctx, answers)
}

// applyRecords takes each recorded tag from the images that it does not mean, and gives it to those that it does.
func (c Client) applyRecords(ctx context.Context, answers []Answer[*pb.ImageList]) error {
	tags, err := c.ImageTags(ctx)
	if err != nil {
		return err
	}
	list, err := tags.ListTags(ctx, &pb.ListTagsRequest{})
	if keepsNoRecords(err) {
		return nil
	}
	recorded := map[string]bool{}   // by REPOSITORY:TAG
	tagsOf := map[string][]string{} // by REPOSITORY@DIGEST
	for _, tag := range list.GetTags() {
		ref, _ := model.ParseImage(tag.GetName()) // the managers have checked it
		recorded[tag.GetName()] = true
		for _, load := range tag.GetLoads() {
			image := ref.Repository() + "@" + load.GetDigest()
			tagsOf[image] = append(tagsOf[image], ref.Tag)
		}
	}
	for _, a := range answers {
		for _, m := range a.Value.GetImages() {
			own := tagsOf[m.GetRepository()+"@"+m.GetDigest()]
			if recorded[m.GetRepository()+":"+m.GetTag()] && !slices.Contains(own, m.GetTag()) {
				m.Tag = ""
			}
			if m.GetTag() == "" && len(own) > 0 {
				m.Tag = own[0]
			}
		}
	}
	return err
}

// DiskUsageByNode measures all nodes, because one without containerd may still have volumes.
func (c Client) DiskUsageByNode(ctx context.Context) ([]Answer[*pb.DiskUsage], error) {
	measure := func(ctx context.Context, api nodeAPI) (*pb.DiskUsage, error) {
		return api.GetDiskUsage(ctx, &pb.GetDiskUsageRequest{})
	}
	return askNodes(ctx, c, func(Node) bool { return true }, diskTimeout, measure)
}

// MergeImages returns each image of the nodes once. They are ordered by repository, and then the newest first.
func MergeImages(answers []Answer[*pb.ImageList]) (out []ClusterImage) {
	index := map[[3]string]int{}
	for _, a := range answers {
		for _, m := range a.Value.GetImages() {
			key := [3]string{m.GetRepository(), m.GetTag(), m.GetDigest()}
			i, known := index[key]
			if !known {
				i = len(out)
				index[key] = i
				out = append(out, ClusterImage{Image: m})
			}
			if !slices.Contains(out[i].Nodes, a.Node) { // it may have lost two tags there
				out[i].Nodes = append(out[i].Nodes, a.Node)
			}
		}
	}
	slices.SortStableFunc(out, func(a, b ClusterImage) int {
		return cmp.Or(cmp.Compare(a.GetRepository(), b.GetRepository()),
			b.GetCreated().AsTime().Compare(a.GetCreated().AsTime()), cmp.Compare(a.GetTag(), b.GetTag()))
	})
	return out
}
