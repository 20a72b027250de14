package controlapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/manager/fanout"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// dockerTimeout is a little longer than a node waits for Docker.
const dockerTimeout = 3 * time.Second

// DockerVolumesFunc asks a node which of some volumes have files only in Docker's store. It returns their directories.
type DockerVolumesFunc func(ctx context.Context, n model.Node, names []string) (map[string]string, error)

// dockerAsker is a Backend that can ask nodes about Docker's volumes.
type dockerAsker interface {
	DockerVolumes() (ask DockerVolumesFunc, done func())
}

// checkNotInDocker refuses a spec that would begin with an empty volume, although Docker has data of that name on a
// node. old is nil for a new service. It warns of a node with Docker that does not answer.
func (s *Server) checkNotInDocker(ctx context.Context, v *state.State, spec model.ServiceSpec, old *model.ServiceSpec,
) (warnings []string, _ error) {
	names := volumeplacement.In(v).NewVolumes(spec, old)
	asker, ok := askerOf[dockerAsker](s.b)
	if !ok || len(names) == 0 {
		return nil, nil
	}
	ask, done := asker.DockerVolumes()
	defer done()
	nodes := slices.Collect(filter(v.Nodes(), func(n model.Node) bool {
		return names[n.ID] != nil && isReady(n) && n.Description.FeatureLevel >= model.DataLevel
	}))
	dirs := map[model.NodeID]map[string]string{}
	fanout.Ask(ctx, s.b.View, nodes, fanout.Limits{Timeout: dockerTimeout, Retry: fanout.Briefly},
		func(ctx context.Context, n model.Node) (map[string]string, error) { return ask(ctx, n, names[n.ID]) },
		func(n model.Node, found map[string]string, err error) {
			if err == nil {
				dirs[n.ID] = found
			}
		})
	allows := spec.Task.Placement.Matcher()
	slices.SortFunc(nodes, func(a, b model.Node) int { return strings.Compare(a.Name(), b.Name()) })
	isExcluded := func(n model.Node) bool { return !allows(n) }
	allowedFirst := slices.Concat(slices.DeleteFunc(slices.Clone(nodes), isExcluded), nodes)
	for _, n := range allowedFirst {
		for _, name := range names[n.ID] {
			if dir := dirs[n.ID][name]; dir != "" {
				return nil, status.Error(codes.FailedPrecondition, model.InDockerError(name, n.Name(), dir).Error()+
					otherDockerNodes(nodes, dirs, n, name))
			}
		}
	}
	for n := range v.Shared().Nodes() {
		if _, answered := dirs[n.ID]; !answered && n.Description.DockerStore && names[n.ID] != nil {
			return []string{fmt.Sprintf("volume %s starts empty, and node %s cannot be asked whether Docker has data of "+
				"that name: if it has, scale %s to 0 and import that data", names[n.ID][0], n.Name(), spec.Name)}, nil
		}
	}
	return nil, nil
}

// otherDockerNodes names the nodes besides first on which Docker has data of a volume, because theirs may be newer.
func otherDockerNodes(nodes []model.Node, dirs map[model.NodeID]map[string]string, first model.Node, volume string) string {
	var others []string
	for _, n := range nodes {
		if n.ID != first.ID && dirs[n.ID][volume] != "" {
			others = append(others, n.Name())
		}
	}
	const most = 5
	if len(others) > most {
		others = append(others[:most], "others")
	}
	if others == nil {
		return ""
	}
	return " (Docker also has one on " + strings.Join(others, ", ") + ", which may be newer)"
}
