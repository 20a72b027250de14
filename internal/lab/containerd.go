package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/linux/distro"
)

// CanRunContainerd returns the reason why the nodes of a lab cannot run containerd on this machine, or nil.
func CanRunContainerd() error {
	var missing []string
	if os.Geteuid() != 0 {
		missing = append(missing, "run as root")
	} else if len(cgroup.Own()) == 0 {
		missing = append(missing, "make /sys/fs/cgroup writable")
	}
	switch {
	case !installed("containerd") || !installed("ctr"):
		missing = append(missing, distro.Install("containerd"))
	case !installed("runc"):
		missing = append(missing, distro.Install("runc"))
	}
	if len(missing) > 0 {
		return errors.New("containers need root and containerd: " + strings.Join(missing, ", and "))
	}
	return nil
}

func installed(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}

// The disabled plugins would write to the machine's /opt and /etc/cni, or load kernel modules.
const containerdConfig = `version = 2
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
`

const containerdStart = `cd "$1"
setsid containerd --config containerd.toml --root "$1/containerd" >>containerd.log 2>&1 </dev/null &
echo $! >/run/containerd.pid
until [ -S /run/containerd/containerd.sock ] && ctr --connect-timeout 1s version >/dev/null 2>&1; do
	kill -0 $! 2>/dev/null || { tail -n 1 containerd.log; exit 1; }
	sleep 0.05
done`

// StartContainerd starts containerd on a node, at its usual socket, and waits until it answers. Its process id is in
// the node's /run/containerd.pid. Its images survive a power failure of the node.
func (l *Lab) StartContainerd(ctx context.Context, node string) error {
	dir := nodeDir(l.dir, node)
	if err := os.WriteFile(filepath.Join(dir, "containerd.toml"), []byte(containerdConfig), 0o644); err != nil {
		return err
	}
	r, err := l.Run(ctx, node, "sh", "-c", containerdStart, "sh", dir)
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("containerd does not start on %s: %s", node, strings.TrimSpace(r.Stdout+r.Stderr))
	}
	if err == nil && l.rec.Disks { // containerd does not sync its uuid file, and `ctr version` fails if that is empty
		_, err = ask(nodeSocket(l.dir, node), request{Op: "disk-sync"}, askTimeout)
	}
	return err
}

// DockerConfig returns the directory with Docker's configuration on a node: its logins and certificates for registries.
func (l *Lab) DockerConfig(node string) string { return dockerConfig(l.dir, node) }

func dockerConfig(dir, node string) string { return filepath.Join(nodeDir(dir, node), "docker-config") }

// daemonEnv returns the environment of a node's daemon. It keeps the machine's logins out of the lab.
func (n *nodeInit) daemonEnv() []string {
	own := []string{"DOCKER_CONFIG=" + dockerConfig(n.Dir, n.Name), NodeEnv + "=" + n.Name}
	return append(own, os.Environ()...) // the first entry counts
}

// WaitContainerd waits until the managers know that the nodes have containerd.
func (l *Lab) WaitContainerd(ctx context.Context, nodes ...string) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	inspect := append([]string{"node", "inspect", "--format", "<{{.Description.Containerd}}>"}, nodes...)
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		if out, err := l.Swarmnet(ctx, "n1", inspect...); err == nil && !strings.Contains(out, "<>") {
			return nil
		}
	}
	return fmt.Errorf("the managers do not know of containerd on %s: %w", strings.Join(nodes, ", "), ctx.Err())
}
