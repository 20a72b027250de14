package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

// scenario is a comparison. It prints its own table.
type scenario struct {
	name, what string
	run        func(ctx context.Context, l *lab, out io.Writer) error
}

var scenarios = []scenario{
	{"encrypted", "a TCP stream on an encrypted network, against hand-made WireGuard tunnels", encryptedStream},
	{"homes", "direct and relayed paths of outbound-only nodes, against an encrypted network", homePaths},
	{"idle-home", "the traffic of an idle outbound-only node, against the last release", idleHome},
	{"dns", "queries for a local name: how many, how long, and beside a storm of another sandbox", resolverLoad},
	{"floating", "from a power cut of its holder until a floating address answers again", floatingGap},
	{"sandboxes", "1,000 sandboxes on one node: started, removed, and what the daemon holds for each", manyOnOneNode},
	{"containers", "100 containers started on one node, against `ctr run`", manyContainers},
	{"everyday", "containers, memory, logs, DNS and nginx, against Docker Swarm", everyday},
	{"commands", "each command through each interface, beside 30 and 300 services, against Docker Swarm", compareCommands},
	{"convergence", "how soon all nodes follow a new task, a crash and a power cut, against Docker Swarm", convergence},
	{"stack-certificates", "a deploy of 100 services under a certificate for its stack, against an operator's", stackCertCosts},
	{"deploy", "CPU, memory and traffic at rest and in a deploy, against the last release", deployCosts},
	{"remote", "exec from a manager, a volume's move against `tar | ssh`, and a new layer of an image", remoteWork},
	{"mesh", "a published port against the same rules by hand, HAProxy and a direct connection", publishedPorts},
	{"swarm", "the instructions of a published port and a virtual IP against Docker Swarm's", againstSwarm},
	{"writes", "small durable writes by the control API against those to etcd", smallWrites},
	{"idle", "what a daemon takes while nothing happens", idleDaemons},
	{"startup", "the start of a shim and of a daemon, and a shim's memory, against the last release", startup},
	{"programming", "1,000 services of 10 tasks on one node, from nothing and a task's change at a time", programming},
	{"policies", "a new connection with policies for 1,000 services against one without", policyCost},
	{"flows", "a connection that is counted against one that is not; the memory for 100,000 clients", flowCost},
	{"endpoints", "10,000 endpoints on one network, known to one node", manyEndpointsOnOneNetwork},
	{"growth", "how the cost of a change, a look and a node's share grows with the cluster", growth},
	{"limits", "a change of an object at each limit of its entries, against one at a tenth of it", atLimits},
	{"range", "10,001 UDP ports: the time until the last one answers, and the CPU time of a change", portRangeCosts},
	{"bans", "a ban, a new port and a daemon at rest beside 100,000 bans, against 100", banCosts},
	{"forming", "the CPU time to form a cluster, and for one more node, against the last release", forming},
	{"sizes", "what three managers need for up to 1,000 nodes that are stand-ins, and 50,000 tasks", managersBySize},
}

// withoutLab lists the scenarios that do not use the common lab.
var withoutLab = []string{
	"homes", "idle-home", "everyday", "convergence", "deploy", "forming", "stack-certificates",
	"encrypted", "containers", "mesh", "idle", "programming", "policies", "endpoints",
	"floating", "swarm", "startup", "growth", "sizes", "flows", "remote", "limits", "range", "commands", "bans",
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	os.Setenv("SWARMNET_VERIFY", "0") // the fixed time for which commands watch new tasks is no part of any figure
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// run runs the scenarios with the given names, or all of them. The program also calls itself inside the lab's nodes,
// with the name of a helper.
func run(ctx context.Context, args []string, out io.Writer) error {
	if len(args) > 0 {
		if h, ok := helpers[args[0]]; ok {
			return h(ctx, args[1:], out)
		}
	}
	for _, a := range args {
		if !slices.ContainsFunc(scenarios, func(s scenario) bool { return s.name == a }) {
			var names []string
			for _, s := range scenarios {
				names = append(names, s.name)
			}
			return fmt.Errorf("no scenario %q: one of %s", a, strings.Join(names, ", "))
		}
	}
	var l *lab
	defer func() {
		if l != nil {
			l.down()
		}
	}()
	for _, s := range scenarios {
		if len(args) > 0 && !slices.Contains(args, s.name) {
			continue
		}
		if l == nil && !slices.Contains(withoutLab, s.name) {
			var err error
			if l, err = newLab(ctx, os.Getenv("SWARMNET_BIN"), "bench"); err != nil {
				return err
			}
		}
		fmt.Fprintf(out, "\n## %s: %s\n\n", s.name, s.what)
		if err := s.run(ctx, l, out); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}
