package process

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet"
)

// withDockerSockets returns the mounts with the daemon's sockets as the source of those that ask for one.
func (p Policy) withDockerSockets(mounts []swarmnet.Mount) ([]swarmnet.Mount, error) {
	mounts = slices.Clone(mounts)
	for i, m := range mounts {
		if m.DockerAPI == "" {
			continue
		}
		socket, ok := p.DockerSockets[m.DockerAPI]
		if !ok {
			return nil, fmt.Errorf("it binds %s, and this node's daemon has --docker-api off: turn that on, "+
				"or give the service the label %s=host", m.Source, swarmnet.LabelDockerSocket)
		}
		mounts[i].Source, mounts[i].CreateSource = socket, false
	}
	return mounts, nil
}
