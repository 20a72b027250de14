package ops

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// undoneCheck returns Change.isUndoneIn for a change of a spec. A number of replicas must stay as asked. Other settings
// only must not be as before, because two clients may well add different labels or ports.
func undoneCheck(before, asked *pb.ServiceSpec) func(model.ServiceSpec) bool {
	changed := wire.ChangedFields(before, asked).GetPaths()
	return func(spec model.ServiceSpec) bool {
		now := wire.ServiceSpecToProto(spec)
		stillChanged := wire.ChangedFields(before, now).GetPaths()
		isAsBefore := func(path string) bool { return !slices.Contains(stillChanged, path) }
		isRescaled := slices.Contains(changed, "replicas") && now.GetReplicas() != asked.GetReplicas()
		return isRescaled || slices.ContainsFunc(changed, isAsBefore)
	}
}

// hasPorts reports whether a service publishes some ports of the routing mesh. The managers may have completed them.
func hasPorts(s model.ServiceSpec, ports []model.PortSpec) bool {
	type number struct {
		protocol          model.Protocol
		published, target uint16
	}
	has := map[number]bool{}
	for _, p := range s.Ports {
		has[number{p.Protocol, p.Published, p.Target}] = true
	}
	return !slices.ContainsFunc(ports, func(p model.PortSpec) bool { return !has[number{p.Protocol, p.Published, p.Target}] })
}
