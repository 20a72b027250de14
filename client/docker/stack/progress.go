package stack

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Due returns the decisions of the files and of the plan that this deploy makes. It leaves out those that an earlier
// deploy has made.
func (p *Plan) Due(ofFiles []compose.Problem) (lines []string) {
	for _, d := range slices.Concat(ofFiles, p.Warnings) {
		if d.Decided && p.decidesOn(d.Place) && !slices.Contains(lines, d.Error()) {
			lines = append(lines, d.Error())
		}
	}
	return lines
}

func (p *Plan) decidesOn(at compose.Place) bool {
	for _, s := range p.services {
		if at.Within(s.Place) {
			return s.old == nil || !proto.Equal(surroundings(s.old.Spec), surroundings(s.Spec)) || p.createsFolderOf(s)
		}
	}
	isNew := func(s *service) bool { return s.old == nil }
	return len(p.networks) > 0 || slices.ContainsFunc(p.services, isNew)
}

// surroundings returns the settings that a deploy decides on.
func surroundings(s model.ServiceSpec) proto.Message {
	part := model.ServiceSpec{Ports: s.Ports, Networks: s.Networks, Replicas: min(s.Replicas, 2)}
	part.Task.Mounts = s.Task.Mounts
	part.Task.Placement.Constraints = s.Task.Placement.Constraints
	for _, ref := range s.Task.Secrets {
		part.Task.Secrets = append(part.Task.Secrets, model.SecretRef{Name: ref.Name})
	}
	return wire.ServiceSpecToProto(part)
}

func (p *Plan) createsFolderOf(s *service) bool {
	return slices.ContainsFunc(p.folders, func(f *pb.NewBindFolder) bool {
		_, binds := bindOf(s.Spec, f.GetPath())
		return binds
	})
}

// noteSkippedJobs names the jobs that do not run, as Compose would run them at each start.
func (p *Plan) noteSkippedJobs() {
	var names []string
	for _, s := range p.services {
		finished := s.Spec.Mode.IsJob() && s.old != nil && s.old.Status.Converged
		if !finished {
			continue
		}
		same := s.Spec
		same.Task.Placement.Constraints = s.old.Spec.Task.Placement.Constraints // new ones do not run it again
		if !replacesTasks(s.old.Spec, same) && s.Spec.Replicas == s.old.Spec.Replicas {
			names = append(names, s.Spec.Name)
		}
	}
	if names != nil {
		p.Notes = append(p.Notes, "finished jobs are skipped without --rerun-jobs: "+strings.Join(names, ", "))
	}
}
