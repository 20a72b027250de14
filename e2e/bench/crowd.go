package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/client"
	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// crowdLab is a lab whose managers are drained, and whose workers are stand-ins in one process on the host "outside".
type crowdLab struct {
	*lab
	managers []string
	orders   io.Writer
	answers  *bufio.Scanner
}

// withCrowd runs f on such a lab. Its ingress network and its budget are those that docs/operate/sizes.md names.
func withCrowd(ctx context.Context, managerCount int, f func(*crowdLab) error) error {
	l, err := newLab(ctx, os.Getenv("SWARMNET_BIN"), "crowd", "--managers", strconv.Itoa(managerCount), "--",
		"--memory-budget", "4g")
	if err != nil {
		return err
	}
	defer l.down()
	dir, err := os.MkdirTemp("", "bench-crowd")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	c, certs := &crowdLab{lab: l, managers: managers[:managerCount]}, filepath.Join(dir, "admin")
	lines := []string{
		"network rm ingress", "network create -d overlay --ingress --subnet 10.255.0.0/20 ingress",
		"network create -d overlay --subnet 10.254.0.0/16 shared", "cluster admin-cert -o " + certs,
	}
	for _, m := range c.managers {
		lines = append(lines, "node update --availability drain "+m)
	}
	for _, line := range lines {
		if _, err := l.swarm(ctx, strings.Fields(line)...); err != nil {
			return err
		}
	}
	token, err := l.swarm(ctx, "cluster", "join-token", "-q", "worker")
	if err != nil {
		return err
	}
	cmd := l.command(ctx, "outside", append([]string{"crowd", certs, token}, nodesAt(4747)[:managerCount]...)...)
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	cmd.Stderr, c.orders, c.answers = os.Stderr, in, bufio.NewScanner(out)
	if err := cmd.Start(); err != nil {
		return err
	}
	return errors.Join(f(c), in.Close(), cmd.Wait())
}

// order runs one of the orders of crowd.do. It returns the number of sessions that have ended since the last one.
func (c *crowdLab) order(verb string, n int) (ended int, err error) {
	fmt.Fprintln(c.orders, verb, n)
	if !c.answers.Scan() {
		return 0, fmt.Errorf("%s %d: the stand-ins have given up", verb, n)
	}
	return strconv.Atoi(c.answers.Text())
}

// cpu returns the CPU time of all managers in seconds.
func (c *crowdLab) cpu() float64 {
	pids, _ := membersOf(c.name + "/")
	return cpuOfAll(pids)
}

// crowd is the process of the stand-ins. It is also their cluster's user.
type crowd struct {
	tally
	api                     *client.Client
	token                   string
	managers                []string
	nodes, stacks, services int
	tasks                   int64
	changes                 uint64
}

// runCrowd reads orders, and answers each when the cluster has followed it.
func runCrowd(ctx context.Context, args []string, out io.Writer) (err error) {
	c := &crowd{token: args[1], managers: args[2:]}
	cfg := client.Config{Host: strings.Join(c.managers, ","), CertPath: args[0]}
	if c.api, err = client.Dial(ctx, cfg); err != nil {
		return err
	}
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		var verb string
		var n int
		if _, err := fmt.Sscan(in.Text(), &verb, &n); err != nil {
			return err
		}
		if err := c.do(ctx, verb, n); err != nil {
			return fmt.Errorf("%s: %w", in.Text(), err)
		}
		fmt.Fprintln(out, c.ended.Swap(0))
	}
	return nil
}

func (c *crowd) do(ctx context.Context, verb string, n int) error {
	var calls errgroup.Group
	calls.SetLimit(8)
	started := c.started.Load()
	switch verb {
	case "nodes": // grow to n
		for ; c.nodes < n; c.nodes++ {
			i := c.nodes
			calls.Go(func() error { return c.join(ctx, i) })
		}
	case "stacks": // grow to n
		for ; c.stacks < n; c.stacks++ {
			i := c.stacks
			c.tasks += stackTasks
			calls.Go(func() error { return c.createStack(ctx, i) })
		}
	case "services": // grow to n, each with one task on the network "shared"
		for ; c.services < n; c.services++ {
			name := fmt.Sprint("s", c.services)
			c.tasks++
			calls.Go(func() error { return c.createService(ctx, name, "shared", 1, nil) })
		}
	case "tasks": // expect n more, of services that another client has created
		c.tasks += int64(n)
	case "change": // replace the task of one of those
		c.changes++
		started++
		calls.Go(func() error { return c.replace(ctx, fmt.Sprint("s", n)) })
	case "sessions": // wait until n of them have ended and are back
		calls.Go(func() error {
			ended := func() (bool, error) { return c.ended.Load() >= int64(n), nil }
			return until(ctx, time.Minute, "ended sessions", ended)
		})
	}
	if err := calls.Wait(); err != nil {
		return err
	}
	err := until(ctx, 10*time.Minute, "all sessions and tasks", func() (bool, error) {
		return c.sessions.Load() == int64(c.nodes) && c.running.Load() == c.tasks && c.started.Load() >= started, nil
	})
	if err != nil {
		return fmt.Errorf("%w: %d sessions, %d tasks", err, c.sessions.Load(), c.running.Load())
	}
	return nil
}

func (c *crowd) join(ctx context.Context, i int) error {
	name := fmt.Sprint("w", i)
	joined, err := ca.Join(ctx, c.managers, c.token, name, model.AvailabilityActive)
	if err == nil {
		s := &standIn{tally: &c.tally, id: joined.Identity, description: standInDescription(name, i)}
		s.running = map[string]bool{}
		go s.run(ctx, c.managers, i)
	}
	return err
}

// A stack is that of the simulation: a network with five services of ten tasks. One in fifty publishes a port.
const stackReplicas, stackTasks = 10, 50

func (c *crowd) createStack(ctx context.Context, i int) error {
	name := fmt.Sprint("stack", i)
	spec := wire.NetworkSpecToProto(model.NetworkSpec{Name: name, Driver: model.DriverOverlay})
	_, err := c.api.CreateNetwork(ctx, &pb.CreateNetworkRequest{Spec: spec})
	for j := 0; j < stackTasks/stackReplicas && err == nil; j++ {
		var ports []model.PortSpec
		if i%50 == 0 && j == 0 {
			ports = []model.PortSpec{{Target: 80}}
		}
		err = c.createService(ctx, fmt.Sprint(name, "_", j), name, stackReplicas, ports)
	}
	return err
}

func (c *crowd) createService(ctx context.Context, name, network string, n uint32, ports []model.PortSpec) error {
	_, err := c.api.CreateService(ctx, &pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(model.ServiceSpec{
		Name: name, Replicas: n, Ports: ports, Task: model.TaskSpec{Command: []string{"sleep", "86400"}},
		Networks: []model.NetworkAttachment{{Network: model.NetworkID(network)}},
	})})
	return err
}

func (c *crowd) replace(ctx context.Context, name string) error {
	_, err := c.api.UpdateService(ctx, &pb.UpdateServiceRequest{
		Ref: name, Spec: &pb.ServiceSpec{Task: &pb.TaskSpec{ForceUpdate: c.changes}},
		UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"task.force_update"}},
	})
	return err
}
