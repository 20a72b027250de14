package hosts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// kind provides the nodes of a new Kind cluster.
type kind struct {
	localClient
	containers, addrs map[string]string
}

func docker(args ...string) (string, error) { return output(exec.Command("docker", args...)) }

func newKind(t *testing.T) kind {
	name, kubeconfig := fmt.Sprintf("e2e-%d", os.Getpid()), filepath.Join(t.TempDir(), "kubeconfig")
	do := func(args ...string) {
		check(t, errorOf(output(exec.Command("kind", append(args, "--name", name, "--kubeconfig", kubeconfig)...))))
	}
	do("create", "cluster", "--config", "../../deploy/kind/cluster.yaml", "--wait", "5m")
	t.Cleanup(func() { do("delete", "cluster") })
	k := kind{
		containers: map[string]string{"n1": name + "-worker", "n2": name + "-worker2", "n3": name + "-control-plane"},
		addrs:      map[string]string{},
	}
	for node, container := range k.containers {
		addr, err := docker("inspect", "--format", "{{.NetworkSettings.Networks.kind.IPAddress}}", container)
		check(t, errorOf(addr, err))
		k.addrs[node] = strings.TrimSpace(addr)
		check(t, errorOf(docker("cp", prepared(t, "packages"), container+":/packages")))
		check(t, errorOf(k.run(node, "rm -f /usr/sbin/policy-rc.d")))
	}
	return k
}

func (k kind) addr(node string) string { return k.addrs[node] }
func (k kind) boot(node string) error  { return errorOf(docker("start", k.containers[node])) }

func (k kind) run(node, script string) (string, error) {
	return docker("exec", k.containers[node], "sh", "-ec", `sudo() { "$@"; }; `+script)
}

func (k kind) halt(node string, cut bool) error {
	if cut {
		return errorOf(docker("kill", k.containers[node]))
	}
	return errorOf(docker("stop", "-t", "120", k.containers[node]))
}
