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

const (
	// quietHandover is how long a wait for the nodes goes without naming them.
	quietHandover = time.Second
	// handoverTimeout bounds that wait. It outlasts model.DaemonStopWait, after which a stopped daemon's node is down.
	handoverTimeout = 2 * time.Minute
)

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
	return Change{Service: m, OnlySettings: true}, err
}

// AwaitPorts waits until every node has applied a handover, or is down. A disconnected node counts, because its data path
// may still lead clients to the former owner. note gets a line whenever other nodes are awaited.
func (c Client) AwaitPorts(ctx context.Context, taken Change, note func(line string)) error {
	began, noted := time.Now(), ""
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, retryPeriod) { // the list of a large cluster is long
		nodes, err := repeat(ctx, c, isUnanswered, func() ([]Node, error) { return c.Nodes(ctx) })
		if err != nil {
			return err
		}
		awaited := nodesBehind(nodes, taken.GetMeta().GetUpdated())
		switch waited := time.Since(began); {
		case awaited == "":
			return nil
		case waited > handoverTimeout:
			return fmt.Errorf("service %s has its ports, but these nodes have not followed yet: %s; "+
				"`swarmnet diff NODE` shows what is missing", taken.GetSpec().GetName(), awaited)
		case waited > quietHandover && awaited != noted:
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
