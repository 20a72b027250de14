package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/storage/writers"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// replaceLabel marks a container that Compose creates before it stops the one that it replaces.
const replaceLabel = "com.docker.compose.replace"

// secondWriters returns a warning for each writable volume of a sandbox that has a writer in first.
func secondWriters(spec swarmnet.TaskSpec, first map[string]string) (warnings []string) {
	for _, name := range spec.WritableVolumes() {
		if first[name] != "" && spec.Labels[replaceLabel] == "" {
			warnings = append(warnings, fmt.Sprintf("%s already writes to volume %s: "+
				"unless the programs allow a second writer, mount it read-only", first[name], name))
		}
	}
	return slices.Compact(warnings)
}

// noteOldManagers adds a warning to a stored service if managers may ignore its exclusive volume. They cannot say so
// themselves. stored is nil after an error.
func noteOldManagers(ctx context.Context, control pb.ControlClient, spec swarmnet.ServiceSpec, stored *pb.Service) {
	if stored == nil || !writers.Declares(spec.Task) {
		return
	}
	cluster, err := control.GetCluster(ctx, &pb.GetClusterRequest{})
	if err != nil || cluster.GetFeatureLevel() >= writers.Level {
		return
	}
	stored.Status = cmp.Or(stored.Status, &pb.ServiceStatus{})
	stored.Status.Warnings = append(stored.Status.Warnings, fmt.Sprintf("label %s may be ignored below feature "+
		"level %d: upgrade all managers and nodes", writers.Label, writers.Level))
}

// OldDaemonWarnings returns a warning if the node's daemon ignores that a volume of the spec is exclusive.
func (c Client) OldDaemonWarnings(ctx context.Context, spec swarmnet.TaskSpec) []string {
	if !writers.Declares(spec) {
		return nil
	}
	local, err := c.Local(ctx)
	if err != nil {
		return nil // the command fails, too
	}
	if info, err := local.Info(ctx, &pb.InfoRequest{}); err != nil || info.GetHighestFeatureLevel() >= writers.Level {
		return nil
	}
	return []string{"the daemon is too old for label " + writers.Label + ", and allows a second writer: upgrade it"}
}
