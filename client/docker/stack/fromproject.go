package stack

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// generatedName matches the name of a container's anonymous volume.
var generatedName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[0-9a-f]{64}$`)
})

// tellOfProjectVolumes warns if a new service starts without the anonymous volumes that it had in a Compose project.
func (p *Plan) tellOfProjectVolumes(s *service, filled func() []*pb.ClusterVolume) {
	if s.old != nil || !slices.ContainsFunc(s.Spec.Task.Mounts, model.Mount.Anonymous) {
		return
	}
	container := p.stack.Name + "-" + strings.TrimPrefix(s.Spec.Name, p.stack.Name+"_") + "-1"
	for _, v := range filled() {
		if v.GetCopy().GetReport().GetWriter() == container && generatedName().MatchString(nameOf(v)) {
			p.warn(s.At("volumes"), "the service starts without the data that container %s has left in an anonymous "+
				"volume: to keep it, copy it with `swarmnet --node %s volume export %s | "+
				"swarmnet --node %[2]s volume import %[4]s_NAME`, and mount the volume NAME in the file",
				container, v.GetNodeName(), nameOf(v), p.stack.Name)
		}
	}
}
