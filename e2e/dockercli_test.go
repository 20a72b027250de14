package e2e

import (
	"os/exec"
	"testing"
)

// dockerAPI begins a script for c.bash, in which the docker CLI and other clients use the node's own daemon.
const dockerAPI = "export DOCKER_HOST=unix:///run/swarmnet/docker.sock DOCKER_CONFIG=/run/docker-config; "

// needsDockerCLI skips a test on a machine without the program docker.
func needsDockerCLI(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("docker"); err != nil {
		t.Skip("needs the docker CLI")
	}
}
