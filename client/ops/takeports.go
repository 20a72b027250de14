package ops

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// quietHandover is how long a wait for the nodes goes without naming them.
const quietHandover = time.Second

// TakePorts hands ports of the routing mesh over to a service. AwaitPorts waits for the nodes.
func (c Client) TakePorts(ctx context.Context, ref string, ports []model.PortSpec) (Change, error) {
	control, err := c.control(ctx)
	if err != nil {
		return Change{}, err
	}
	spec := model.ServiceSpec{Ports: ports}
	if err := markPrivatePorts(ctx, control, &spec); err != nil {
		return Change{}, err
	}
	m, err := control.TakePorts(ctx, &pb.TakePortsRequest{Ref: ref, Ports: wire.PortSpecsToProto(spec.Ports)})
	lacksPorts := func(now model.ServiceSpec) bool { return !hasPorts(now, spec.Ports) }
	return Change{Service: m, OnlySettings: true, isUndoneIn: lacksPorts}, err
}

// AwaitPorts waits until every node has applied some handovers, or is down, and checks that the services still have
// their ports. A disconnected node counts, because its data path may still lead clients to the former owner. note gets a
// line whenever other nodes are awaited.
func (c Client) AwaitPorts(ctx context.Context, note func(line string), handovers ...Change) error {
	for _, taken := range handovers {
		if err := c.awaitHandover(ctx, taken, note); err != nil {
			return err
		}
	}
	for _, taken := range handovers {
		s, err := poll(ctx, c, c.Service, taken.GetId())
		if err != nil {
			return err
		}
		if taken.isUndoneIn(s.Spec) {
			return fmt.Errorf("another client has taken a port from service %s meanwhile: see `swarmnet service ls`", s.Spec.Name)
		}
	}
	return nil
}

func (c Client) awaitHandover(ctx context.Context, taken Change, note func(line string)) error {
	var stall Stall
	began, noted := time.Now(), ""
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, retryPeriod) { // the list of a large cluster is long
		nodes, err := repeat(ctx, c, isUnanswered, func() ([]Node, error) { return c.Nodes(ctx) })
		if err != nil {
			return err
		}
		awaited := nodesBehind(nodes, taken.GetMeta().GetUpdated())
		switch {
		case awaited == "":
			return nil
		case stall.Observe(awaited, time.Now()) > c.Limit():
			return fmt.Errorf("%s: service %s has its ports, but these nodes have not followed yet: %s; "+
				"`swarmnet diff NODE` shows what is missing", c.NoProgress(), taken.GetSpec().GetName(), awaited)
		case time.Since(began) > quietHandover && awaited != noted:
			note("waiting for these nodes to move the ports: " + awaited)
			noted = awaited
		}
		if !wake.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

// nodesBehind names the first of the live nodes that have not applied a revision, or returns "".
func nodesBehind(nodes []Node, revision uint64) string {
	const mostNamed = 5
	var names []string
	for _, n := range nodes {
		switch {
		case n.Applied >= revision:
		case n.Status.State == model.NodeReady:
			names = append(names, n.Name())
		case n.Status.State == model.NodeDisconnected && n.Status.Stopping != model.StopsHost:
			names = append(names, n.Name()+" (disconnected)")
		}
	}
	if len(names) > mostNamed {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:mostNamed], ", "), len(names)-mostNamed)
	}
	return strings.Join(names, ", ")
}
