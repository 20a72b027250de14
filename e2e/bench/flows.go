package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/netip"

	"github.com/swarmnet/swarmnet/agent/desired"
	ingresskernel "github.com/swarmnet/swarmnet/ingress/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/model"
	tallykernel "github.com/swarmnet/swarmnet/overlay/tally/kernel"
)

const flowRuns, flowSlices, flowConnections = 5, 60, 16

// flowWays are in the order of countConnections.
var flowWays = [...]string{
	"task address, without conntrack", "published port, without conntrack", "virtual IP", "published port",
}

// flowComparison is a step whose CPU time is compared between sandboxes that count everything and others.
type flowComparison struct {
	name        string
	othersCount bool // all but outcomes
	step        func(*turnWay) error
}

var flowComparisons = [...]flowComparison{
	{"a connection, counted to not counted", false, (*turnWay).connection},
	{"a connection, with outcomes to without", true, (*turnWay).connection},
	{"a request, with outcomes to without", true, func(w *turnWay) error { return w.request(w.short) }},
}

// flowCost compares connections that are counted with others. All sandboxes are on one node, and one thread is both
// client and server, so a connection is as cheap as it gets.
func flowCost(ctx context.Context, _ *lab, out io.Writer) error {
	var cpu [len(flowWays)][len(flowComparisons)]sample
	var memory [2]sample
	if err := errors.Join(alone(ctx, &cpu, "count"), alone(ctx, &memory, "fill")); err != nil {
		return err
	}
	var rows []row
	for i, way := range flowWays {
		for j, c := range flowComparisons {
			rows = append(rows, row{way + ": " + c.name, "x", cpu[i][j]})
		}
	}
	table(out, append(rows,
		row{"kernel memory of a sandbox's counters, without clients", "KiB", memory[0]},
		row{"with 100,000 outside clients, each by TCP and UDP", "KiB", memory[1]})...)
	return nil
}

// flowNode has two servers and two clients, in this order.
type flowNode struct {
	*meshNode
	tasks []desired.Task
}

func (n flowNode) box(i int) string { return n.boxes.Path(n.tasks[i].Sandbox.Name) }

// count makes one pair of server and client count everything, and the other less.
func (n flowNode) count(ctx context.Context, pair int, tracked, othersCount bool) (err error) {
	for i, t := range n.tasks {
		var want *tallykernel.Sandbox
		var choice ingresskernel.Choice
		if i%2 == pair || othersCount {
			want, choice = tallykernel.SandboxOf(t.Sandbox, tracked), choice.Counting()
			want.NoOutcomes = i%2 != pair
		}
		if tracked {
			if _, err := choice.New(nil).VIPs(ctx, n.box(i), t.VIPs); err != nil {
				return err
			}
		}
		err = errors.Join(err, tallykernel.Apply(ctx, &nft.Clocks{}, &tallykernel.Memo{}, n.box(i), want))
	}
	return err
}

// flowWay returns the client's namespace and the server's address for one of the two pairs.
type flowWay func(pair int) (string, netip.AddrPort)

// ratios returns the results of all flowComparisons.
func (n flowNode) ratios(ctx context.Context, tracked bool, way flowWay) (out []sample, err error) {
	for _, c := range flowComparisons {
		s, err := n.ratio(ctx, tracked, way, c)
		if err != nil {
			return nil, err
		}
		out = append(out, s)
	}
	return out, nil
}

// ratio returns the CPU time of a fully counted step divided by that of another. In each run, the pairs change roles,
// so that a difference between them cancels.
func (n flowNode) ratio(ctx context.Context, tracked bool, way flowWay, c flowComparison) (sample, error) {
	if err := n.count(ctx, 0, tracked, c.othersCount); err != nil {
		return nil, err
	}
	var turns [2]func() (float64, error)
	for i := range turns {
		var w *turnWay
		client, to := way(i)
		if err := netns.Do(client, func() (err error) { w, err = newTurnWay(n.box(i), to); return err }); err != nil {
			return nil, err
		}
		defer w.stopListening()
		turns[i] = func() (float64, error) { return stepMicros(client, w, c.step) }
	}
	var out sample
	for range flowRuns {
		product := 1.0
		for pair := range turns {
			if err := n.count(ctx, pair, tracked, c.othersCount); err != nil {
				return nil, err
			}
			var cpu [2]sample
			for range flowSlices {
				for _, i := range rand.Perm(2) {
					micros, err := turns[i]()
					if err != nil {
						return nil, err
					}
					cpu[i] = append(cpu[i], micros)
				}
			}
			product *= ratios(cpu[pair], cpu[1-pair]).median()
		}
		out = append(out, math.Sqrt(product))
	}
	return out, nil
}

func stepMicros(client string, w *turnWay, step func(*turnWay) error) (micros float64, err error) {
	err = netns.Do(client, func() (err error) {
		for i := -flowConnections / 4; i < flowConnections && err == nil; i++ { // the first ones warm the caches
			if i == 0 {
				micros = threadMicros()
			}
			err = step(w)
		}
		micros = threadMicros() - micros
		return err
	})
	return micros, err
}

func countConnections(ctx context.Context, _ []string, out io.Writer) (err error) {
	s, err := newStage()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close(ctx)) }()
	if err := errors.Join(s.host("client", clientAddr), s.host("s1", hostAddr)); err != nil {
		return err
	}
	w := newWorld(4, 1)
	for i := range 4 {
		w.move(model.EndpointID(fmt.Sprintf("service%d.1", i)), "node1")
	}
	n := flowNode{tasks: desired.Compute(w.set, w.view, desired.Local{UnderlayMTU: 1500}).Tasks}
	if n.meshNode, err = newMeshNode(s, "s1", "node1"); err != nil {
		return err
	}
	defer func() {
		for _, t := range n.tasks {
			err = errors.Join(err, n.boxes.Delete(ctx, t.Sandbox.Name))
		}
		err = errors.Join(err, n.mesh.Close(), n.fabric.Remove(context.Background()))
	}()
	if err := n.apply(ctx, w.set, w.view); err != nil {
		return err
	}
	var all [][]sample
	for _, tracked := range []bool{false, true} { // conntrack stays once it is on
		inner, err1 := n.ratios(ctx, tracked, func(i int) (string, netip.AddrPort) {
			to := n.tasks[i].Endpoints[0].Addr(false)
			if tracked {
				to = w.set.Services[serviceID(i)].VIPs[0].Addr
			}
			return n.box(2 + i), netip.AddrPortFrom(to, targetPort)
		})
		published, err2 := n.ratios(ctx, tracked, func(i int) (string, netip.AddrPort) {
			return s.path("client"), netip.AddrPortFrom(hostAddr, uint16(firstPort+i))
		})
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		all = append(all, inner, published)
	}
	return json.NewEncoder(out).Encode(all)
}
