package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
)

// The steps in this file show the control plane's layers, and what each of them keeps working.

const (
	hostModePort = 5000
	followedPort = 8081

	inFabric = "--net=/run/swarmnet/netns/fabric"
)

// endpointRow is a line of `network endpoints`.
type endpointRow struct{ Name, Task, Service, Address, MAC, Node, VTEP, State, Source string }

// awaitEndpoint waits until a node's tables have a ready endpoint on the network app for which wanted is true.
func (t *tour) awaitEndpoint(ctx context.Context, node string, wanted func(endpointRow) bool) (endpointRow, error) {
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		out, err := t.lab.Swarmnet(ctx, node, "network", "endpoints", "app", "--format", "json")
		if err != nil {
			return endpointRow{}, err
		}
		for line := range strings.Lines(out) {
			var row endpointRow
			if err := json.Unmarshal([]byte(line), &row); err != nil {
				return row, err
			}
			if row.State == "ready" && wanted(row) {
				return row, nil
			}
		}
	}
	return endpointRow{}, fmt.Errorf("the tables of %s lack the endpoint after %v", node, patience)
}

// tables follows a task of another node from n1's tables into n1's kernel.
func (t *tour) tables(ctx context.Context) error {
	task, err := t.awaitEndpoint(ctx, "n1", func(row endpointRow) bool { return row.Service == "web" && row.Node != "n1" })
	if err != nil {
		return err
	}
	t.say("Raft has given each task an address and a MAC. The leader gossips these tables, and every node has them.")
	if _, err := t.show(ctx, "n1", "network", "endpoints", "app"); err != nil {
		return err
	}

	t.say("From the row of " + task.Name + ", the agent on n1 has programmed VXLAN's forwarding database (FDB) …")
	vni, err := t.lab.Swarmnet(ctx, "n1", "network", "inspect", "--format", "{{.VNI}}", "app")
	if err != nil {
		return err
	}
	fdbEntry := task.MAC + " dst " + task.VTEP
	found, err := t.showLinesWith(ctx, "n1", fdbEntry, "nsenter", inFabric, "bridge", "fdb", "show", "dev", "vx-"+strings.TrimSpace(vni))
	if err != nil {
		return err
	}
	t.check(found, "n1 sends frames for %s to %s, which is %s", task.MAC, task.VTEP, task.Node)

	t.say("… and the load balancer of the routing mesh, which is IPVS or nftables.")
	address, _, _ := strings.Cut(task.Address, ",")
	found, err = t.showLinesWith(ctx, "n1", address, "swarmnet", "probe", "balancer", fmt.Sprint(webPort))
	t.check(found, "n1's kernel has %s as a backend of port %d", address, webPort)
	return err
}

// showLinesWith runs a program on a node until it prints a text, or until a timeout. It prints the command and those lines.
func (t *tour) showLinesWith(ctx context.Context, node, text string, argv ...string) (found bool, err error) {
	fmt.Fprintf(t.w, "\n$ swarmnet lab exec --name %s %s -- %s | grep -F '%s'\n", t.name, node, strings.Join(argv, " "), text)
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		r, err := t.lab.Run(ctx, node, argv...)
		if err != nil || r.Code != 0 {
			return false, errors.Join(err, fmt.Errorf("%s on %s: %s", argv[0], node, strings.TrimSpace(r.Stderr)))
		}
		lines := slices.DeleteFunc(strings.Split(r.Stdout, "\n"), func(line string) bool { return !strings.Contains(line, text) })
		if len(lines) > 0 {
			fmt.Fprintln(t.w, strings.Join(lines, "\n"))
			return true, nil
		}
	}
	return false, nil
}

// createOnNode creates a service with one whoami server.
func (t *tour) createOnNode(ctx context.Context, name, node, publish string) error {
	_, err := t.show(ctx, "n1", "service", "create", "-q", "--verify", "0", "--name", name, "--network", "app",
		"--constraint", "node.hostname=="+node, "--publish", publish, "--", "swarmnet", "whoami")
	return err
}

func (t *tour) hostMode(ctx context.Context) error {
	if err := t.createOnNode(ctx, "edge", "n2", fmt.Sprintf("published=%d,target=80,mode=host", hostModePort)); err != nil {
		return err
	}
	if err := t.answers(ctx, t.url("n2", hostModePort)); err != nil {
		return err
	}
	replies, err := t.ask(ctx, 2, t.url("n2", hostModePort), t.url("n1", hostModePort))
	if err != nil {
		return err
	}
	t.check(replies[0].Err == "", "n2 runs the task, and answers on port %d", hostModePort)
	t.check(strings.Contains(replies[1].Err, "refused"), "n1 does not, and refuses the connection")
	return nil
}

// withoutManager cuts a new worker off from all managers, and replaces a task on another one.
func (t *tour) withoutManager(ctx context.Context) error {
	cutOff, relay, err := t.addTwoWorkers(ctx)
	if err != nil {
		return err
	}
	if err := t.createOnNode(ctx, "api", relay, fmt.Sprint(followedPort, ":80")); err != nil {
		return err
	}
	old, err := t.awaitEndpoint(ctx, cutOff, func(row endpointRow) bool { return row.Service == "api" })
	if err != nil {
		return err
	}

	t.say(fmt.Sprintf("%s loses all managers, but still reaches %s. Then the task on %[2]s is replaced.", cutOff, relay))
	for _, manager := range nodes {
		fmt.Fprintf(t.w, "$ swarmnet lab cut --name %s %s %s\n", t.name, cutOff, manager)
		if err := t.lab.CutPair(cutOff, manager); err != nil {
			return err
		}
	}
	if _, err := t.show(ctx, "n1", "service", "update", "--detach", "--force", "api"); err != nil {
		return err
	}
	next, err := t.awaitEndpoint(ctx, cutOff, func(row endpointRow) bool { return row.Service == "api" && row.Task != old.Task })
	if err != nil {
		return err
	}
	if _, err := t.show(ctx, cutOff, "network", "endpoints", "app"); err != nil {
		return err
	}
	if err := t.answers(ctx, t.url(cutOff, followedPort)); err != nil {
		return err
	}
	replies, err := t.ask(ctx, 1, t.url(cutOff, followedPort))
	if err != nil {
		return err
	}
	t.check(next.Source == "gossip", "%s has the new task, %s, from %s", cutOff, next.Address, next.Source)
	t.check(replies[0].Err == "" && strings.Contains(replies[0].Answer.Task, next.Task),
		"its port %d leads to that task, as %s sees it", followedPort, lab.Outside)
	return t.heal(cutOff)
}

func (t *tour) addTwoWorkers(ctx context.Context) (first, second string, err error) {
	fmt.Fprintln(t.w)
	for _, name := range []*string{&first, &second} {
		fmt.Fprintf(t.w, "$ swarmnet lab add --name %s\n", t.name)
		if *name, err = t.lab.Add(ctx, false); err != nil {
			return "", "", err
		}
		fmt.Fprintln(t.w, *name)
	}
	return first, second, nil
}

func (t *tour) heal(node string) error {
	fmt.Fprintf(t.w, "\n$ swarmnet lab heal --name %s %s\n", t.name, node)
	return t.lab.Heal(node)
}
