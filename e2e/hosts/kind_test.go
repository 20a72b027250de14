package hosts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// kind provides the nodes of a Kind cluster.
type kind struct {
	localClient
	name, kubeconfig  string
	containers, addrs map[string]string
}

func docker(args ...string) (string, error) { return output(exec.Command("docker", args...)) }

// nameKind names a cluster that does not exist yet. It is deleted at the end of the test.
func nameKind(t *testing.T) kind {
	name := fmt.Sprintf("e2e-%d-%s", os.Getpid(), strings.ToLower(strings.TrimPrefix(t.Name(), "Test")))
	k := kind{
		name: name, kubeconfig: filepath.Join(t.TempDir(), "kubeconfig"), addrs: map[string]string{},
		containers: map[string]string{"n1": name + "-worker", "n2": name + "-worker2", "n3": name + "-control-plane"},
	}
	t.Cleanup(func() {
		for _, node := range three {
			if t.Failed() {
				journal, _ := k.run(node, lastOfJournal) // it may be off
				t.Logf("the journal of %s:\n%s", node, journal)
			}
		}
		check(t, errorOf(k.do("kind", "delete", "cluster")))
	})
	return k
}

func newKind(t *testing.T) kind {
	k := nameKind(t)
	check(t, errorOf(k.do("kind", "create", "cluster", "--config", "../../deploy/kind/cluster.yaml",
		"--image", os.Getenv("SWARMNET_KIND_IMAGE"))))
	k.readAddrs(t)
	site{provider: k, t: t}.awaitPods()
	for node, container := range k.containers {
		check(t, errorOf(docker("cp", prepared(t, "packages"), container+":/packages")))
		check(t, errorOf(k.run(node, "rm -f /usr/sbin/policy-rc.d")))
	}
	return k
}

// awaitPods waits until Kubernetes works, with pods that have addresses of their own.
func (s site) awaitPods() {
	s.t.Helper()
	s.await("n3", `kubectl wait nodes --all --for condition=Ready
		kubectl --namespace kube-system rollout status deployment/coredns --timeout 30s`)
}

// do runs a program of this machine that acts on the cluster.
func (k kind) do(program string, args ...string) (string, error) {
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), "KIND_CLUSTER_NAME="+k.name, "KUBECONFIG="+k.kubeconfig)
	return output(cmd)
}

func (k kind) readAddrs(t *testing.T) {
	for node, container := range k.containers {
		addr, err := docker("inspect", "--format", "{{.NetworkSettings.Networks.kind.IPAddress}}", container)
		check(t, errorOf(addr, err))
		k.addrs[node] = strings.TrimSpace(addr)
	}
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

// swapAddrs stops all nodes, and starts them in an order in which Docker gives each the address of another.
func (k kind) swapAddrs(t *testing.T) {
	order := slices.SortedFunc(slices.Values(three), func(a, b string) int {
		return strings.Compare(k.addr(a), k.addr(b))
	})
	was := k.addr("n1")
	check(t, onAll(func(node string) error { return k.halt(node, false) }))
	for _, node := range append(order[1:], order[0]) {
		check(t, k.boot(node))
	}
	k.readAddrs(t)
	if k.addr("n1") == was {
		t.Fatalf("n1 has %s again", was)
	}
}

// The scripts of deploy/kind work as the manual has them. Each case builds on the one before.
func TestKindScripts(t *testing.T) {
	if machines != "kind" {
		t.Skip("long: make e2e-hosts SUITE=kind runs it")
	}
	k, tree := nameKind(t), t.TempDir()
	check(t, os.CopyFS(filepath.Join(tree, "deploy"), os.DirFS("../../deploy")))
	check(t, os.Symlink(prepared(t, "dist"), filepath.Join(tree, "dist")))
	script := func(s site, name string, args ...string) {
		check(s.t, errorOf(k.do(filepath.Join(tree, "deploy/kind", name), args...)))
	}
	const leftovers = `! { nft list ruleset; ip link; ip rule; find /var/lib/swarmnet -mindepth 1 2>/dev/null; } |
		grep swarmnet`
	site{provider: k, t: t}.inTurn([]step{
		{"the DaemonSet answers", func(s site) {
			script(s, "up.sh", "daemonset")
			k.readAddrs(s.t)
			s.awaitPods()
			s.answers(3, three...)
		}},
		{"its removal leaves nothing", func(s site) {
			script(s, "remove.sh")
			for _, node := range three {
				s.must(node, leftovers)
			}
		}},
		{"the package answers", func(s site) {
			script(s, "up.sh", "package")
			s.answers(3, three...)
		}},
		{"nodes that swap their addresses find each other", func(s site) {
			k.swapAddrs(s.t)
			s.awaitManagers("n1", 3)
			s.answers(3, three...)
			s.awaitPods()
		}},
	})
}
