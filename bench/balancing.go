package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"text/tabwriter"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	ikernel "github.com/swarmnet/swarmnet/ingress/kernel"
	"github.com/swarmnet/swarmnet/internal/netns"
)

const balancingRounds = 1000

// choices are the services of the scenario. Each has one task, so that all connections reach one listener.
var choices = [...]struct {
	what string
	node swarmnet.NodeID
	spec swarmnet.ServiceSpec
	to   int // the choice with which it is compared
}{
	{"local", "node1", swarmnet.ServiceSpec{}, 0},
	{"remote", "node2", swarmnet.ServiceSpec{}, 0},
	{"local again", "node1", swarmnet.ServiceSpec{}, 0},
	{"local, affinity", "node1", swarmnet.ServiceSpec{Affinity: swarmnet.AffinityClientIP}, 0},
	{"remote, affinity", "node2", swarmnet.ServiceSpec{Affinity: swarmnet.AffinityClientIP}, 1},
	{"prefer local", "node1", swarmnet.ServiceSpec{Prefer: []string{swarmnet.PreferLocal}}, 1},
}

// balancingCost compares services with affinity or a preference with services that have neither.
func balancingCost(ctx context.Context, _ *lab, out io.Writer) error {
	var r [2][]turnCosts
	if err := alone(ctx, &r, "choose"); err != nil {
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "way\ttask\tCPU\t\tagainst\tratio\tquartiles")
	for i, way := range []string{"published port", "virtual address"} {
		for j, c := range choices[1:] {
			for k, kind := range turnKinds[:2] {
				ours := r[i][j+1].Micros[k]
				x := ratios(ours, r[i][c.to].Micros[k])
				slices.Sort(x)
				fmt.Fprintf(w, "%s\t%s\t%.1f\t%s\t%s\t%.3f\t%.2f-%.2f\n", way, c.what, ours.median(), kind.unit,
					choices[c.to].what, x.median(), x[len(x)/4], x[len(x)*3/4])
			}
		}
	}
	return w.Flush()
}

// choicesWorld returns a world with the choices, and a last service for the client of their virtual addresses. The
// services with a preference also have a remote task, on which nothing listens.
func choicesWorld() *world {
	w := newWorld(len(choices)+1, 1)
	for i, c := range choices {
		s := w.set.Services[serviceID(i)]
		s.Spec.Affinity, s.Spec.Prefer = c.spec.Affinity, c.spec.Prefer
		w.set.Services[s.ID] = s
		if w.move(swarmnet.EndpointID(s.ID+".1"), c.node); len(c.spec.Prefer) > 0 {
			w.task(s.ID, 1, 3)
		}
	}
	w.move(swarmnet.EndpointID(serviceID(len(choices))+".1"), "node1")
	return w
}

// chooseTasks applies choicesWorld on two hosts and measures it.
func chooseTasks(ctx context.Context, _ []string, out io.Writer) (err error) {
	s, err := newStage()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close(context.Background())) }()
	err = errors.Join(s.host("client", clientAddr), s.host("s1", hostAddr), s.host("s2", hostAddr.Next()))
	if err != nil {
		return err
	}
	pair, err := newMeshPair(s, [2]string{"s1", "s2"})
	if err != nil {
		return err
	}
	w, boxes := choicesWorld(), map[swarmnet.ServiceID]string{}
	for _, n := range pair.nodes {
		tasks := desired.Compute(w.as(n.id), w.view, desired.Local{UnderlayMTU: 1500}).Tasks
		defer func() {
			for _, t := range tasks {
				err = errors.Join(err, n.boxes.Delete(ctx, t.Sandbox.Name))
			}
			err = errors.Join(err, n.mesh.Close(), n.fabric.Remove(context.Background()))
		}()
		if err := n.apply(ctx, w.as(n.id), w.view); err != nil {
			return err
		}
		for _, t := range tasks {
			boxes[t.Service] = n.boxes.Path(t.Sandbox.Name)
			if _, err := ikernel.NewVIPApplier(ikernel.Config{}).Reconcile(ctx, boxes[t.Service], t.VIPs); err != nil {
				return err
			}
		}
	}
	var r [2][]turnCosts
	for i, client := range []string{s.path("client"), boxes[serviceID(len(choices))]} {
		if err := netns.Do(client, func() error {
			var ways []*turnWay
			for j := range choices {
				to := netip.AddrPortFrom(hostAddr, uint16(firstPort+j))
				if i == 1 {
					to = netip.AddrPortFrom(w.set.Services[serviceID(j)].VIPs[0].Addr, targetPort)
				}
				way, err := newTurnWay(boxes[serviceID(j)], to)
				if err != nil {
					return fmt.Errorf("%s: %w", to, err)
				}
				defer way.stopListening()
				ways = append(ways, way)
			}
			r[i], err = takeTurns(ways, balancingRounds)
			return err
		}); err != nil {
			return err
		}
	}
	return json.NewEncoder(out).Encode(r)
}
