package process

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// DockerSockets are the paths at which the daemon serves Docker's API.
type DockerSockets struct {
	Full     string
	ReadOnly string // hides logs and variables
	Observer string // shows them, and takes the place of Full in a read-only bind
}

// withDockerSockets returns the mounts with the daemon's sockets as the source of those that ask for one. The kernel
// lets a socket in a read-only bind accept any request, so such a bind never gets the full socket.
func (p Policy) withDockerSockets(mounts []model.Mount) ([]model.Mount, error) {
	mounts = slices.Clone(mounts)
	for i, m := range mounts {
		socket := p.DockerSockets.sourceFor(m)
		if socket != "" {
			mounts[i].Source, mounts[i].CreateSource = socket, false
		} else if m.DockerAPI != "" {
			return nil, fmt.Errorf("it binds %s, and this node's daemon has --docker-api off: turn that on, "+
				"or give the service the label %s=host", m.Source, model.LabelDockerSocket)
		}
	}
	return mounts, nil
}

// sourceFor returns the socket that replaces the source of a mount, or "". s may be nil.
func (s *DockerSockets) sourceFor(m model.Mount) string {
	switch {
	case s == nil:
		return ""
	case m.DockerAPI == model.DockerSocketReadOnly:
		return s.ReadOnly
	case m.ReadOnly && (m.DockerAPI == model.DockerSocketFull || s.isBoundByPath(m)):
		return s.Observer
	case m.DockerAPI == model.DockerSocketFull:
		return s.Full
	}
	return ""
}

// isBoundByPath reports whether the source of m is the full socket, or a link to it.
func (s *DockerSockets) isBoundByPath(m model.Mount) bool {
	if m.Type != model.MountBind || filepath.Ext(m.Source) != ".sock" { // other sources may be on a server that hangs
		return false
	}
	source, sourceErr := os.Stat(m.Source)
	full, fullErr := os.Stat(s.Full)
	return sourceErr == nil && fullErr == nil && os.SameFile(source, full)
}
