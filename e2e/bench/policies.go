package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"

	"github.com/swarmnet/swarmnet/agent/desired"
	ingresskernel "github.com/swarmnet/swarmnet/ingress/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/model"
	policykernel "github.com/swarmnet/swarmnet/overlay/policy/kernel"
)

const policyRuns, policySlices, policyConnections, policyRows = 6, 20, 200, 6

// policyCost compares new connections to a task with a policy and to one without. All are on one node, where a
// connection is cheapest.
func policyCost(ctx context.Context, _ *lab, out io.Writer) error {
	var r [policyRows]sample
	if err := alone(ctx, &r, "filter"); err != nil {
		return err
	}
	table(out, row{"virtual address, allowed by name: CPU of a connection, with to without", "x", r[0]},
		row{"published port, allowed by range: CPU of a connection, with to without", "x", r[1]},
		row{"outgoing, beside a task with --allow-to: CPU of a connection, with to without", "x", r[2]},
		row{"published port, beside a task with --allow-to: the same", "x", r[3]},
		row{"outgoing, with 1,000 entries of --allow-to: the same", "x", r[4]},
		row{"virtual address, server with the rules for forwarded packets: the same", "x", r[5]})
	return nil
}

func serviceID(i int) model.ServiceID { return model.ServiceID(fmt.Sprintf("service%d", i)) }

// policyWorld returns a world in which each service allows a range and all services but the first. The first node has
// one task each of services 0 and 1, the servers, and of service 2, the client.
func policyWorld() *world {
	w := newWorld(3, 1)
	w.move("service1.1", "node1")
	w.move("service2.1", "node1")
	allowed := []string{netip.PrefixFrom(clientAddr, 24).Masked().String(), "service1", "service2"}
	for i := 3; i < programServices; i++ {
		id := w.service(i)
		allowed = append(allowed, string(id))
		for t := range programTasks {
			w.task(id, t, 2+(i*programTasks+t)%(worldNodes-1))
		}
	}
	for id, s := range w.set.Services {
		s.Spec.AllowFrom = allowed
		w.set.Services[id] = s
	}
	return w
}

// filterConnections applies policyWorld on a host and measures it. The two servers have their policy in turn.
func filterConnections(ctx context.Context, _ []string, out io.Writer) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, err := newStage()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close(context.Background())) }()
	if err := errors.Join(s.host("client", clientAddr), s.host("s1", hostAddr)); err != nil {
		return err
	}
	n, err := newMeshNode(s, "s1", "node1")
	if err != nil {
		return err
	}
	w := policyWorld()
	tasks := desired.Compute(w.set, w.view, desired.Local{UnderlayMTU: 1500}).Tasks
	box := func(i int) string { return n.boxes.Path(tasks[i].Sandbox.Name) }
	defer func() {
		for _, t := range tasks {
			err = errors.Join(err, n.boxes.Delete(ctx, t.Sandbox.Name))
		}
		err = errors.Join(err, n.mesh.Close(), n.fabric.Remove(context.Background()))
	}()
	if err := n.apply(ctx, w.set, w.view); err != nil {
		return err
	}
	for i, t := range tasks {
		if _, err := ingresskernel.NewVIPApplier(ingresskernel.Config{}).Reconcile(ctx, box(i), t.VIPs); err != nil {
			return err
		}
	}
	vip := func(i int) netip.AddrPort {
		return netip.AddrPortFrom(w.set.Services[serviceID(i)].VIPs[0].Addr, askPort)
	}
	port := func(i int) netip.AddrPort { return netip.AddrPortFrom(hostAddr, uint16(firstPort+i)) }
	var r [policyRows]sample
	restricted, client := egressSwitch(ctx, n, s.dir, tasks[0].Sandbox), s.path("client")
	outside := netip.AddrPortFrom(clientAddr, targetPort)
	for i, c := range []switched{
		{restricted, leg{box(2), client, outside}},
		{restricted, leg{client, box(1), port(1)}},
		{restricted, leg{box(0), client, outside}},
		{forwardingSwitch(ctx, box(1), tasks[1].VIPs), leg{box(2), box(1), vip(1)}},
	} {
		if r[2+i], err = c.cpuRatios(leg{box(2), box(0), vip(0)}); err != nil {
			return err
		}
	}
	if err := errors.Join(restricted(false), serve(ctx, box(0)), serve(ctx, box(1))); err != nil {
		return err
	}
	for run := range policyRuns {
		with, without := run%2, 1-run%2
		err1 := policykernel.Apply(ctx, &nft.Clocks{}, box(with), tasks[with].Filter)
		err2 := policykernel.Apply(ctx, &nft.Clocks{}, box(without), nil)
		byName, err3 := cpuRatio(box(2), vip(with), vip(without))
		byRange, err4 := cpuRatio(s.path("client"), port(with), port(without))
		if err := errors.Join(err1, err2, err3, err4); err != nil {
			return err
		}
		r[0], r[1] = append(r[0], byName), append(r[1], byRange)
	}
	return json.NewEncoder(out).Encode(r)
}

// cpuRatio returns the CPU time of connections to a, divided by that of connections to b. It is the median of short
// slices in changing order.
func cpuRatio(client string, a, b netip.AddrPort) (float64, error) {
	var cpu [2]sample
	for k := range 2 * policySlices {
		i := (k + k/2) % 2
		c, err := measure(func() error { return connections(client, [2]netip.AddrPort{a, b}[i], policyConnections) })
		if err != nil {
			return 0, err
		}
		cpu[i] = append(cpu[i], c.cpu)
	}
	return ratios(cpu[0], cpu[1]).median(), nil
}
