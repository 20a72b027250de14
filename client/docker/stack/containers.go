package stack

import (
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// checkContainers warns if a new service will write to the data of a standalone container, as of a running project. It
// asks the nodes, because their reports name a writer late, and only if it has changed a file.
func (p *Plan) checkContainers(ctx context.Context) {
	added := only(p.services, func(s *service) bool { return s.old == nil })
	nodes := p.nodesWithDataOf(added)
	// A project of the stack's name may write to its folders on any node.
	writesFolders := slices.ContainsFunc(added, func(s *service) bool { return binds.Written(s.Spec.Task) != nil })
	if len(nodes) == 0 && !writesFolders {
		return
	}
	// A node that does not answer starts no task either.
	answers, _ := p.client.StandaloneOn(ctx, func(n ops.Node) bool { return (writesFolders || nodes[n.ID]) && isReady(&n) })
	for _, a := range answers {
		for _, c := range only(a.Value, func(c ops.Sandbox) bool { return c.State == model.SandboxRunning }) {
			stop := "stop " + c.Spec.Name
			if project := c.Spec.Task.Labels[ops.ProjectLabel]; project != "" {
				stop = "compose -p " + project + " down"
			}
			for _, s := range added {
				if data := p.commonData(s.Spec, c.Spec.Task); data != "" {
					p.warn(s.At("volumes"), "container %s on %s also writes to %s: stop it, as with "+
						"`swarmnet --node %[2]s %[4]s`", c.Spec.Name, a.Node, data, stop)
				}
			}
		}
	}
}

// nodesWithDataOf returns the nodes that have a writable volume of some services.
func (p *Plan) nodesWithDataOf(services []*service) map[model.NodeID]bool {
	nodes := map[model.NodeID]bool{}
	written := map[string]bool{}
	for _, s := range services {
		for _, name := range s.Spec.Task.WritableVolumes() {
			written[name] = true
		}
	}
	for _, v := range only(p.copies, func(v *pb.ClusterVolume) bool { return written[nameOf(v)] }) {
		nodes[model.NodeID(v.GetCopy().GetNode())] = true
	}
	return nodes
}

// commonData names a volume or folder to which both a service and a container write, or returns "". A folder
// counts only for the project of the stack's name, because different applications often share one on purpose.
func (p *Plan) commonData(s model.ServiceSpec, container model.TaskSpec) string {
	for _, name := range s.Task.WritableVolumes() {
		if slices.Contains(container.WritableVolumes(), name) {
			return volumename.In(s.Task, name)
		}
	}
	if container.Labels[ops.ProjectLabel] != p.stack.Name {
		return ""
	}
	for _, source := range binds.Written(s.Task) {
		if binds.WritesTo(container, source) {
			return source
		}
	}
	return ""
}
