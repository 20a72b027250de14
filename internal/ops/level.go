package ops

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/spec/speclevel"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// levelOf returns the feature level that a server needs for a spec, or 0.
func levelOf(t swarmnet.TaskSpec) uint32 { return speclevel.OfTask(t) }

// serviceLevel is levelOf for a service.
func serviceLevel(s swarmnet.ServiceSpec) uint32 { return speclevel.OfService(s) }

// checkDaemonLevel returns an error if the node's daemon is too old for a spec.
func checkDaemonLevel(ctx context.Context, local pb.LocalClient, t swarmnet.TaskSpec) error {
	return CheckDaemonKnows(ctx, local, levelOf(t))
}

// CheckDaemonKnows returns an error if the node's daemon does not know a feature level.
func CheckDaemonKnows(ctx context.Context, local pb.LocalClient, level uint32) error {
	if level == 0 {
		return nil
	}
	info, err := local.Info(ctx, &pb.InfoRequest{})
	if err == nil && info.GetHighestFeatureLevel() < level {
		return errors.New("the daemon is older than this command, and would ignore some of these flags: " +
			"restart it with this version")
	}
	return err
}

// CheckClusterLevel returns an error if the cluster's feature level is below level.
func CheckClusterLevel(ctx context.Context, control pb.ControlClient, level uint32) error {
	_, err := clusterLevel(ctx, control, level)
	return err
}

// clusterLevel is CheckClusterLevel, and returns the cluster's level. It does not ask for that if level is 0.
func clusterLevel(ctx context.Context, control pb.ControlClient, level uint32) (uint32, error) {
	if level == 0 {
		return 0, nil
	}
	c, err := control.GetCluster(ctx, &pb.GetClusterRequest{})
	has := max(1, c.GetFeatureLevel())
	if err == nil && has < level {
		return has, fmt.Errorf("these flags need feature level %d, and the cluster has %d: "+
			"upgrade all managers first; `swarmnet cluster info` shows the level", level, has)
	}
	return has, err
}

// withoutExtras returns a spec without the settings that commands add by themselves. Older clusters do without them.
func withoutExtras(s swarmnet.ServiceSpec) swarmnet.ServiceSpec {
	s.Task.Templates, s.Task.Placement.Platforms, s.DockerForm = false, nil, ""
	if c := s.Task.Container; c != nil && c.Check.Off { // older clusters run no check of an image anyway
		s.Task.Container = new(*c)
		s.Task.Container.Check = swarmnet.ImageCheck{}
	}
	return s
}

// neededLevel returns the level that a cluster must have for a spec. It is at least 1 if the spec has extras.
func neededLevel(s swarmnet.ServiceSpec) uint32 {
	return max(serviceLevel(withoutExtras(s)), min(1, serviceLevel(s)))
}

// knownPaths drops the paths of a service's update mask that the cluster would leave out, because an older manager
// refuses them.
func knownPaths(ctx context.Context, control pb.ControlClient, paths []string) ([]string, error) {
	if !slices.ContainsFunc(paths, func(path string) bool { return speclevel.LeftOutBelow(path) > 0 }) {
		return paths, nil
	}
	has, err := clusterLevel(ctx, control, 1)
	return slices.DeleteFunc(paths, func(path string) bool { return speclevel.LeftOutBelow(path) > has }), err
}
