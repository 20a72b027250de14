package stack

import (
	"context"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// markCompose records --compose in the services, for their nodes and for the next deploy.
func (p *Plan) markCompose() {
	if !p.stack.Compose {
		return
	}
	for _, s := range p.services {
		s.Spec.Labels = maps.Clone(s.Spec.Labels)
		s.Spec.Labels[ownlabels.Compose] = "true"
	}
}

// WasCompose reports whether a service of some files was last deployed with --compose. If the stack has none of them
// yet, its other services decide.
func WasCompose(ctx context.Context, c ops.Client, name string, files []compose.Source) (bool, error) {
	all, err := c.ServiceFields(ctx, ops.Labelled(Label(name)), "spec.name", "spec.labels")
	specs := ordered.Map(all, func(m *pb.Service) model.ServiceSpec {
		return model.ServiceSpec{Name: m.GetSpec().GetName(), Labels: m.GetSpec().GetLabels()}
	})
	deciding := only(specs, func(s model.ServiceSpec) bool { return Of(s.Labels) == name })
	hadFlag := ownlabels.AsCompose
	if !slices.ContainsFunc(deciding, hadFlag) {
		return false, err
	}
	names := compose.ServiceNames(files, name)
	if own := only(deciding, func(s model.ServiceSpec) bool { return slices.Contains(names, s.Name) }); len(own) > 0 {
		deciding = own
	}
	return slices.ContainsFunc(deciding, hadFlag), err
}
