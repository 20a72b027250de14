package lab

import (
	"fmt"
	"os"
)

// A manager works for all nodes, but the kernel gives it the same share of a saturated machine as each worker. Real
// managers have their own CPUs. So in a large lab they get a larger share.
const (
	favourFrom = 50 // nodes
	// managerNice has about thirty times the usual weight (sched(7)).
	managerNice = "-15"
)

// favour raises the CPU share of the managers' running daemons, if the lab has many nodes.
func (l *Lab) favour(managers []string, nodes int) error {
	if nodes < favourFrom {
		return nil
	}
	for _, name := range managers {
		if _, err := l.init(name, request{Op: "daemon-favour"}); err != nil {
			return err
		}
	}
	return nil
}

// favourDaemon raises the weight of the daemon's autogroup. That needs root, and the lab also works without it.
func (n *nodeInit) favourDaemon() {
	file := fmt.Sprintf("/proc/%d/autogroup", n.daemonStatus().PID)
	if err := os.WriteFile(file, []byte(managerNice), 0); err != nil {
		fmt.Fprintln(os.Stderr, "the manager keeps the CPU share of a worker:", err)
	}
}
