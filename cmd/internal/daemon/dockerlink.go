package daemon

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/swarmnet/swarmnet/client/plugins/docker"
)

// On a host without Docker, its usual socket is a symbolic link to ours. A Docker that is installed later takes over:
// both dockerd and systemd replace the file at the path where they listen.

// ownDockerSocket returns the path at which this daemon serves Docker's API. docker.Socket is Docker's usual path, and
// Config.DockerSocket the one at which the daemon looks for a Docker engine.
func (c Config) ownDockerSocket() string { return c.keeperConfig().Paths[dockerSocketName] }

// linkDockerSocket creates the link, unless the path is taken. It also leaves the path to a Docker that has not started
// yet, whose clients would otherwise reach the wrong engine during a boot.
func (c Config) linkDockerSocket() {
	c.unlinkDockerSocket()
	hasDocker := isDockerInstalled()
	if c.DockerSocket != docker.Socket || c.DockerAPI == dockerOff || hasDocker {
		return
	}
	if err := os.Symlink(c.dockerLinkTarget(), docker.Socket); err != nil && !errors.Is(err, fs.ErrExist) {
		c.Logger.Warn("Docker's clients will need DOCKER_HOST", "err", err)
	}
}

// dockerLinkTarget returns the target of the link. It is relative, which distinguishes this link from one that a user
// has made with the socket's full path.
func (c Config) dockerLinkTarget() string {
	target, _ := filepath.Rel(filepath.Dir(docker.Socket), c.ownDockerSocket()) // both are absolute
	return "./" + target
}

func (c Config) unlinkDockerSocket() {
	if target, _ := os.Readlink(c.DockerSocket); target == c.dockerLinkTarget() {
		_ = os.Remove(c.DockerSocket) // a dangling link does no harm
	}
}
