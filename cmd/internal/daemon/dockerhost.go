package daemon

import (
	"os/exec"
	"slices"
)

// dockerEngines are the places at which Docker's packages and its snap have the engine.
var dockerEngines = []string{"dockerd", "/snap/docker/current/bin/dockerd"}

// isDockerInstalled reports whether the host has Docker's engine.
func isDockerInstalled() bool {
	return slices.ContainsFunc(dockerEngines, func(program string) bool {
		_, err := exec.LookPath(program)
		return err == nil
	})
}
