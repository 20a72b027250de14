package dockerspec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// SocketNote tells what the tasks of a service get for a bind of Docker's socket. s is the spec as the managers store
// it. The result is empty if there is no such bind, or if the label has chosen the host's socket.
func SocketNote(s model.ServiceSpec) string {
	i := slices.IndexFunc(s.Task.Mounts, model.Mount.BindsDockerSocket)
	if i < 0 || s.DockerSocketChoice() == model.DockerSocketHost {
		return ""
	}
	m, label := s.Task.Mounts[i], "the label "+model.LabelDockerSocket
	if m.DockerAPI == "" {
		return fmt.Sprintf("%s is the host's own socket, which does not know this cluster: "+
			"%s=full or =read-only gives swarmnet's", m.Source, label)
	}
	var note string
	switch {
	case m.DockerAPI == model.DockerSocketReadOnly:
		note = "the tasks get swarmnet's read-only socket for " + m.Source
	case m.ReadOnly:
		note = fmt.Sprintf("the tasks get swarmnet's socket for %s, only for reading because of ro", m.Source)
	default:
		note = fmt.Sprintf("the tasks get swarmnet's socket for %s, with all rights", m.Source)
		if s.DockerSocketChoice() == "" {
			note += ": ro limits it to reading"
		}
	}
	if user, _, _ := strings.Cut(s.Task.User, ":"); user != "" && user != "0" && user != "root" {
		note += "; user " + user + " can use it only in the group of the daemon's --socket-group"
	}
	return note
}
