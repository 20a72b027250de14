package lab

import (
	"errors"
	"path/filepath"

	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
)

// removeCgroups removes the cgroups of a node's tasks after its processes have ended, as a reboot would. own is the
// cgroup in which the lab was started.
func removeCgroups(own cgroup.Group, dir, node string) error {
	data := filepath.Join(nodeDir(dir, node), "data")
	return errors.Join(own.Daemon(data).Remove(), cgroup.Everywhere(cgroup.Containers(data)).Remove())
}

// removeAllCgroups does this for every node that the lab may have had.
func removeAllCgroups(own cgroup.Group, dir string) error {
	errs := []error{removeCgroups(own, dir, Outside)}
	for i := 1; i <= maxNodes; i++ {
		errs = append(errs, removeCgroups(own, dir, nodeName(i)))
	}
	return errors.Join(errs...)
}
