package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strconv"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// growFabric measures the CPU time of a look at the fabric that finds all well.
func growFabric(ctx context.Context, sizes []int) ([]series, error) {
	s := series{what: "a look that finds all well", unit: "ms", goal: ofEverything}
	for _, size := range sizes {
		var looks sample
		if err := alone(ctx, &looks, "look", strconv.Itoa(size)); err != nil {
			return nil, err
		}
		s.costs = append(s.costs, 1000*looks.median())
	}
	return []series{s}, nil
}

// lookAtFabric creates NETWORKS networks in the caller's namespaces, each with a local and two remote endpoints. It
// prints the CPU time of some looks at them, in seconds.
func lookAtFabric(ctx context.Context, args []string, out io.Writer) error {
	if len(args) != 1 {
		return errors.New("look: give the number of networks")
	}
	networks, err := strconv.Atoi(args[0])
	if err != nil {
		return err
	}
	n, err := newNode()
	if err != nil {
		return err
	}
	defer n.close()
	n.dirty = func() bool { return true }
	d := overlay.Compute(separateNetworks(networks), 1500, 0)
	var looks sample
	for i := range 10 {
		began := cpuSeconds(0)
		ops, err := n.fabric.Reconcile(ctx, d)
		if err != nil || i > 0 && len(ops) > 0 {
			return errors.Join(err, fmt.Errorf("look %d made %d changes", i, len(ops)))
		}
		looks = append(looks, cpuSeconds(0)-began)
	}
	return json.NewEncoder(out).Encode(looks[1:])
}

func separateNetworks(networks int) model.AssignmentSet {
	w := newWorld(0, 0)
	for i := range networks {
		id, subnet := model.NetworkID(fmt.Sprint("net", i)), netip.PrefixFrom(nth(appPrefix, uint32(i)<<8), 24)
		w.network(id, appVNI+1+model.VNI(i), subnet, false)
		for node := 1; node <= 3; node++ {
			w.next = uint32(i<<8 + node)
			ep := w.set.Endpoints[w.task(model.ServiceID(id), node, node)]
			ep.Network = id
			w.set.Endpoints[ep.ID] = ep
			w.move(ep.ID, ep.Node)
		}
	}
	return w.set
}
