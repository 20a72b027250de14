package dockerspec

import (
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// storage notes a bind of Docker's data directory, which has nothing of swarmnet, and names the alternative.
func (r *reader) storage(field string, m model.Mount) model.Mount {
	rest, below := strings.CutPrefix(m.Source+"/", "/var/lib/docker/")
	if !below || m.Type != model.MountBind || m.Source == model.DockerVolumes {
		return m
	}
	instead := "for metrics of containers, scrape swarmnet_container_* from the daemon's --metrics-addr"
	switch parts := strings.Split(rest, "/"); parts[0] {
	case "containers":
		instead = "let the tool read logs through /var/run/docker.sock"
	case "volumes":
		instead = "mount the volume " + parts[1] + " by its name"
	}
	r.notes = append(r.notes, Note{field, "swarmnet stores nothing in " + m.Source + ": " + instead})
	return m
}
