package doctor

import (
	"strconv"
	"strings"
)

// Docker describes the Docker engine of a host whose daemon shall serve one.
type Docker struct {
	Socket    string // path at which the daemon looks for it
	Elsewhere bool   // it runs, but not at that path
	Err       string // why it is not served
	Version   string
	OwnMounts bool     // it has a mount namespace of its own
	InSwarm   bool     // it is a node of a Swarm
	Missing   []string // attachable networks that it lacks
}

// dockerEngine reports only notes, because the cluster's own tasks do not need Docker.
func dockerEngine(f Facts) (out []Finding) {
	const unserved = "Docker's containers cannot join the cluster's networks: "
	note := func(found, cure string) { out = append(out, Finding{"docker", Note, found, cure}) }
	d := f.Docker
	switch {
	case d == nil:
		return nil
	case d.Elsewhere:
		return one("docker", Note, unserved+"dockerd runs, but not at "+d.Socket,
			"set the daemon's --docker-socket to the engine's socket, or to off")
	case d.Err != "":
		return one("docker", Note, unserved+d.Err, "see the logs of the daemon and of dockerd, and restart the daemon")
	}
	major, _, _ := strings.Cut(d.Version, ".")
	if n, err := strconv.Atoi(major); err == nil && n < 28 && d.OwnMounts {
		note("Docker "+d.Version+" runs in its own mount namespace, as a snap does: "+
			"its containers may get no network from swarmnet",
			"upgrade to Docker 28 or later")
	}
	if d.InSwarm {
		note("Docker is in a Swarm, and an attachable network of the cluster can take a name that Swarm's tasks need",
			"set `docker-socket: off` in daemon.yaml until this host has left the Swarm")
	}
	if len(d.Missing) > 0 {
		note("Docker lacks the networks "+some(d.Missing),
			"if `docker network ls` shows others with these names, remove them; otherwise see the daemon's log")
	}
	if out == nil {
		return one("docker", OK, "containers of Docker "+d.Version+" can join attachable networks", "")
	}
	return out
}
