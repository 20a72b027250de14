// Package demo implements `swarmnet lab demo`. It creates a cluster, and shows commands with their real output and
// finally the measured times. It returns an error if a result is not as described.
package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
)

// Config is the configuration of the demo.
type Config struct {
	Name string // name of the lab
	Keep bool   // keep the lab running
	IPv6 bool   // use IPv6 for the underlay, the network and its published ports
	// Balancer is the load balancer of every daemon: auto, ipvs or nft. The default is the daemon's.
	Balancer string
	// Short is for slow machines. It uses one manager and two workers, and no node fails.
	Short bool
}

// Run runs the demo.
func Run(ctx context.Context, w io.Writer, c Config) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Minute) // longer than all waits together on a busy machine
	defer cancel()
	t := &tour{w: w, name: c.Name, ipv6: c.IPv6, balancer: c.Balancer, other: "n2", started: time.Now()}
	members, managers, workers := "three managers", 3, 0
	if c.Short {
		members, managers, workers, t.other = "a manager and two workers", 1, 2, "n1"
	}
	t.say("A cluster of " + members + " on this machine, each node in namespaces of its own, and `outside`, a host that is no member.")
	options := map[bool]string{true: " --ipv6"}[c.IPv6]
	if c.Short {
		options += " --managers 1 --workers 2"
	}
	if c.Balancer != "" {
		options += " --balancer " + c.Balancer
	}
	fmt.Fprintf(w, "$ swarmnet lab up --name %s%s\n", c.Name, options)
	t.lab, err = lab.Up(ctx, lab.Config{Name: c.Name, Managers: managers, Workers: workers, Underlay: lab.Underlay{IPv6: c.IPv6}, Balancer: c.Balancer, Bound: !c.Keep, BootTimeout: patience, Progress: func(s string) { fmt.Fprintln(w, s) }})
	if err != nil {
		return err
	}
	if !c.Keep {
		defer func() { err = errors.Join(err, t.lab.Down()) }()
	}
	t.measured("cluster of "+members+" formed in", "%.1f s", time.Since(t.started).Seconds())
	type step struct {
		title string
		do    func(context.Context) error
	}
	steps := []step{
		{"Raft: the managers replicate a network, and a service of three tasks", t.deploy},
		{"Gossip and VXLAN: from a task's row in the tables to the kernel", t.tables},
		{"Service discovery: names and the virtual IP, from a container", t.names},
		{"Ingress mode: the routing mesh publishes a port on every node", t.mesh},
		{"Blue/green: the port moves to another service and back while requests go on", t.handover},
		{"Host mode: only the task's node publishes the port", t.hostMode},
	}
	if !c.Short {
		steps = append(steps, step{"A floating IP: one address for the cluster", t.floating},
			step{"Failover: its holder is cut off and loses its power while requests go on", t.failure},
			step{"The node comes back", t.back})
	}
	steps = append(steps, step{"A stack of containers, from a Compose file", t.containers},
		step{"A certificate for previews cannot touch the rest", t.stackCertificate})
	if !c.Short {
		steps = append(steps, step{"Gossip: a worker follows an update without its managers", t.withoutManager})
	}
	for i, s := range steps {
		fmt.Fprintf(w, "\n== %d. %s\n", i+1, s.title)
		if err := s.do(ctx); err != nil {
			return fmt.Errorf("step %d (%s): %w", i+1, s.title, err)
		}
	}
	return t.summary(c.Keep)
}

// tour is the state that the steps share.
type tour struct {
	w        io.Writer
	name     string
	lab      *lab.Lab
	ipv6     bool
	balancer string
	other    string // a manager other than n1, if there is one
	started  time.Time
	figures  []string
	wrong    []string
}

func (t *tour) say(text string) { fmt.Fprintf(t.w, "\n# %s\n", text) }

func (t *tour) measured(what, format string, args ...any) {
	t.figures = append(t.figures, fmt.Sprintf("%-62s %s", what, fmt.Sprintf(format, args...)))
}

// check prints a result. If it is wrong, the demo continues and fails at its end.
func (t *tour) check(ok bool, format string, args ...any) {
	verdict := "ok   "
	text := fmt.Sprintf(format, args...)
	if !ok {
		verdict = "WRONG"
		t.wrong = append(t.wrong, text)
	}
	fmt.Fprintf(t.w, "%s %s\n", verdict, text)
}

// show runs a swarmnet command on a node, and prints the command and its output.
func (t *tour) show(ctx context.Context, node string, args ...string) (string, error) {
	fmt.Fprintf(t.w, "\n$ swarmnet lab exec --name %s %s -- swarmnet %s\n", t.name, node, strings.Join(args, " "))
	r, err := t.lab.Run(ctx, node, append([]string{"swarmnet"}, args...)...)
	if err != nil {
		return "", err
	}
	fmt.Fprint(t.w, r.Stdout, r.Stderr)
	if r.Code != 0 {
		return r.Stdout, fmt.Errorf("`swarmnet %s` on %s: exit status %d: %s", strings.Join(args, " "), node, r.Code, strings.TrimSpace(r.Stderr))
	}
	return r.Stdout, nil
}

func (t *tour) summary(labIsKept bool) error {
	fmt.Fprintf(t.w, "\n== Measured\n")
	for _, f := range t.figures {
		fmt.Fprintln(t.w, f)
	}
	if len(t.wrong) > 0 {
		return fmt.Errorf("%d things are not as they should be: %s", len(t.wrong), strings.Join(t.wrong, "; "))
	}
	fmt.Fprintf(t.w, "\neverything checked out, in %.0f s\n", time.Since(t.started).Seconds())
	if labIsKept {
		fmt.Fprintf(t.w, "Next: open a shell on a node with `%s`.\n", lab.CommandLine(t.name, "exec n1 -- bash"))
	} else {
		fmt.Fprintln(t.w, "Next: start a lab of your own with `swarmnet lab up`, and take the tour in docs/start/tour.md.")
	}
	return nil
}
