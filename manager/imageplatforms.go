package manager

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// joinPlatforms gives the loaded copies of a digest the platforms of all of them, because each node has only the
// layers of one. Older nodes report all that the index lists, so only those count that the node runs.
func joinPlatforms(copies []*pb.ImageCopy, nodes []model.Node) {
	described := map[string]model.NodeDescription{}
	for _, n := range nodes {
		described[string(n.ID)] = n.Description
	}
	held := map[string][]string{}
	for _, c := range copies {
		d := described[c.GetNode()]
		native := "linux/" + d.Arch
		platforms := c.GetPlatforms()
		if slices.Contains(platforms, native) {
			platforms = []string{native}
		}
		for _, p := range platforms {
			plausible := model.ValidatePlatform(p) == nil && model.RunsOn(p, d.Arch)
			if plausible && !slices.Contains(held[c.GetDigest()], p) {
				held[c.GetDigest()] = append(held[c.GetDigest()], p)
			}
		}
	}
	for _, c := range copies {
		if all := held[c.GetDigest()]; c.GetLoaded() != nil && all != nil {
			c.Platforms = slices.Sorted(slices.Values(all))
		}
	}
}
