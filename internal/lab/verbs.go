package lab

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"syscall"
	"time"
)

const (
	// startTimeout bounds the start and the end of a lab process. It is far above the time that a busy machine needs.
	startTimeout = time.Minute
	// askTimeout bounds a request, which may wait for two such steps.
	askTimeout = 3 * startTimeout
)

func (l *Lab) supervisor(op, node string) error {
	_, err := ask(supervisorSocket(l.dir), request{Op: op, Node: node}, askTimeout)
	return err
}

// boot powers a node on, without its daemon.
func (l *Lab) boot(ctx context.Context, node string) error {
	if err := l.supervisor("boot", node); err != nil || !l.rec.Containerd || node == Outside {
		return err
	}
	return l.StartContainerd(ctx, node)
}

// Kill simulates a power failure of a node: its daemon and workloads end at once. No packet leaves it any more, so
// its connections hang at the other end. With Config.Disks, it also loses the data that it has not synced.
func (l *Lab) Kill(node string) error { return l.supervisor("kill", node) }

// Stall freezes a node like a paused virtual machine: its processes stop, and its link is cut. Its clocks go on.
func (l *Lab) Stall(node string) error {
	if _, err := l.init(node, request{Op: "signal-all", Signal: syscall.SIGSTOP}); err != nil {
		return err
	}
	return l.Cut(node)
}

// Resume ends a stall. It heals the node's link, even if that was cut before the stall.
func (l *Lab) Resume(node string) error {
	if err := l.supervisor("heal", node); err != nil {
		return err
	}
	_, err := l.init(node, request{Op: "signal-all", Signal: syscall.SIGCONT})
	return err
}

// Cut drops all packets on a node's underlay link. The node gets no event.
func (l *Lab) Cut(node string) error { return l.supervisor("cut", node) }

// Narrow drops packets larger than mtu octets on a node's underlay link, in both directions and without an error.
// DefaultMTU restores the link, and so does the next boot of the node.
func (l *Lab) Narrow(node string, mtu int) error {
	if mtu < 576 || mtu > DefaultMTU {
		return fmt.Errorf("invalid packet size %d: expected 576 to %d bytes", mtu, DefaultMTU)
	}
	nodes, err := l.Nodes()
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if !n.On {
			continue
		}
		if _, err := ask(nodeSocket(l.dir, n.Name), request{Op: "segment"}, askTimeout); err != nil {
			return err
		}
	}
	_, err = ask(supervisorSocket(l.dir), request{Op: "narrow", Node: node, MTU: mtu}, askTimeout)
	return err
}

// DefaultMTU is the MTU of the underlay's links in octets.
const DefaultMTU = underlayMTU

// Heal restores a node's underlay link, and its links to single nodes. If node is empty, it restores all links.
func (l *Lab) Heal(node string) error {
	if node != "" {
		return l.supervisor("heal", node)
	}
	nodes, err := l.Nodes()
	for _, n := range nodes {
		if err == nil && (n.Cut || n.CutFrom != "") {
			err = l.supervisor("heal", n.Name)
		}
	}
	for _, home := range l.Homes() {
		err = cmp.Or(err, l.supervisor("heal", home))
	}
	return err
}

// Stop stops a node's daemon, by SIGTERM or, if kill is set, by SIGKILL. The workloads keep running.
func (l *Lab) Stop(node string, kill bool) error {
	sig := syscall.SIGTERM
	if kill {
		sig = syscall.SIGKILL
	}
	_, err := l.init(node, request{Op: "daemon-stop", Signal: sig})
	return err
}

// Start boots a node that is off, with its previous data, and starts its daemon if it is not running.
func (l *Lab) Start(ctx context.Context, node string, daemonArgs ...string) error {
	st, err := l.node(node)
	if err != nil {
		return err
	}
	if st.On && (node == Outside || st.Daemon.PID != 0) {
		return fmt.Errorf("%s is up already", node)
	}
	if !st.On {
		if err := l.boot(ctx, node); err != nil {
			return err
		}
	}
	if node == Outside {
		return nil
	}
	if len(daemonArgs) == 0 {
		daemonArgs = l.rec.DaemonArgs
	}
	return l.startDaemon(ctx, node, daemonArgs)
}

// PowerOn boots a node that has no power, but does not start its daemon. A test can mount file systems before Start.
func (l *Lab) PowerOn(ctx context.Context, node string) error { return l.boot(ctx, node) }

// StartVersion starts the daemon of a node that has power with another swarmnet than the lab's: an older version, say.
func (l *Lab) StartVersion(ctx context.Context, node, binary string, daemonArgs ...string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !l.rec.UntrustedUnderlay {
		const flag = "--trusted-underlay"
		_, err := l.init(node, request{Op: "daemon-start", Args: append([]string{flag}, daemonArgs...), Binary: binary})
		lacksFlag := err != nil && strings.Contains(err.Error(), "has no flag "+flag) // an older version
		if !lacksFlag {
			return err
		}
	}
	_, err := l.init(node, request{Op: "daemon-start", Args: daemonArgs, Binary: binary})
	return err
}

func (l *Lab) startDaemon(ctx context.Context, node string, args []string) error {
	if err := l.StartVersion(ctx, node, l.rec.Binary, args...); err != nil {
		return err
	}
	return l.loadMissed(ctx, node)
}

// init sends a request to a node's pid 1.
func (l *Lab) init(node string, q request) (reply, error) {
	if _, err := nodeIndex(node); err != nil {
		return reply{}, err
	}
	if node == Outside {
		return reply{}, fmt.Errorf("%s runs no daemon", node)
	}
	r, err := ask(nodeSocket(l.dir, node), q, askTimeout)
	if err != nil && r.Err == "" {
		return r, l.explainOff(node, err)
	}
	return r, err
}

// explainOff returns the reason why a node did not answer.
func (l *Lab) explainOff(node string, err error) error {
	st, serr := l.node(node)
	switch {
	case serr != nil:
		return serr
	case !st.On:
		return fmt.Errorf("%s is off: `%s` boots it", node, CommandLine(l.Name, "start "+node))
	}
	return fmt.Errorf("%s does not answer: %w", node, err)
}

// Nodes returns the nodes of the lab with their state.
func (l *Lab) Nodes() ([]NodeStatus, error) {
	r, err := ask(supervisorSocket(l.dir), request{Op: "status"}, askTimeout)
	if err != nil {
		return nil, err
	}
	for i, n := range r.Nodes {
		if !n.On || n.Name == Outside {
			continue
		}
		if a, err := ask(nodeSocket(l.dir, n.Name), request{Op: "daemon-status"}, askTimeout); err == nil {
			r.Nodes[i].Daemon = a.Daemon
		}
	}
	return r.Nodes, nil
}

func (l *Lab) node(name string) (NodeStatus, error) {
	if _, err := nodeIndex(name); err != nil {
		return NodeStatus{}, err
	}
	r, err := ask(supervisorSocket(l.dir), request{Op: "status"}, askTimeout)
	if err != nil {
		return NodeStatus{}, err
	}
	for _, n := range r.Nodes {
		if n.Name != name {
			continue
		}
		if n.On && name != Outside {
			if a, err := ask(nodeSocket(l.dir, name), request{Op: "daemon-status"}, askTimeout); err == nil {
				n.Daemon = a.Daemon
			}
		}
		return n, nil
	}
	return NodeStatus{}, fmt.Errorf("there is no node %s in the lab %s: `%s` lists them", name, l.Name, CommandLine(l.Name, "status"))
}

// Log returns the path of the log of a node's daemon.
func (l *Lab) Log(node string) string { return daemonLogPath(l.dir, node) }

// Dir returns the directory of the lab.
func (l *Lab) Dir() string { return l.dir }

// SupervisorPID returns the process id of the supervisor. If it ends, the lab ends.
func (l *Lab) SupervisorPID() int { return l.rec.PID }
