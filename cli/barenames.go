package cli

import (
	"context"
	"strings"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// These are the values of --bare-names.
const (
	bareImage = "image"
	bareAuto  = "auto"
)

// bareNamesAreImages returns the cluster's setting. It asks a node if it can, because a node answers without managers.
func (a *app) bareNamesAreImages(ctx context.Context) (bool, error) {
	if a.hasNode() {
		info, err := a.info(ctx)
		maySet := info.GetFeatureLevel() >= swarmnet.BareImagesLevel
		nodeIsTooOld := maySet && info.GetHighestFeatureLevel() < swarmnet.BareImagesLevel
		throughManager := a.node != ""
		if !nodeIsTooOld || !throughManager {
			return info.GetBareImages(), err
		}
	}
	control, err := a.control(ctx)
	if err != nil {
		return false, err
	}
	cluster, err := control.GetCluster(ctx, &pb.GetClusterRequest{})
	return cluster.GetSpec().GetBareImages(), err
}

// warnOfOldCommandLines names the nodes whose own command line does not know the setting.
func (a *app) warnOfOldCommandLines(ctx context.Context) {
	nodes, _ := a.ops().Nodes(ctx) // the update has succeeded, with or without this warning
	var old []string
	for _, n := range nodes {
		if n.Description.FeatureLevel < swarmnet.BareImagesLevel {
			old = append(old, n.Name())
		}
	}
	if len(old) > 0 {
		a.warn([]string{"upgrade " + strings.Join(old, ", ") + ": a bare name there may still run a host program"})
	}
}
