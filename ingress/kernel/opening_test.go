package kernel

import (
	"context"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/model"
)

// A client whose first packet went to a node that has just died repeats it, and then reaches another task.
func TestKernelOpeningConnectionMoves(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	c.service("web", "10.0.1.200", web(model.PublishIngress)...)
	caller := c.task("web", "t1", 0, "app", "10.0.1.11")
	serve(t, caller, "t1", 80)
	silent := nft.Table{Family: nft.INet, Name: "silent", Chains: []nft.Chain{
		{Name: "input", Base: baseChain("filter", 1, 0), Rules: []nft.Rule{nft.R(nft.INet, nft.NFProto(false), nft.Drop())}},
	}}
	must(t, c.task("web", "t2", 1, "app", "10.0.1.12").Path, func(conn *nft.Conn) error {
		var memo nft.Memo
		_, err := conn.Ensure(context.Background(), &memo, silent)
		return err
	})

	c.balance(0, "t1", caller)
	const clients = 24 // so that some reach t2, of each kind
	type answer struct {
		name string
		err  error
	}
	answers := make(chan answer, clients)
	for i := range clients {
		from, to := c.outside, c.nodes[0].under.String()+":8080"
		if i%2 == 1 {
			from, to = caller, "10.0.1.200:80"
		}
		go func() {
			conn, err := dial(from, "tcp", ":0", to)
			if err != nil {
				answers <- answer{"", err}
				return
			}
			defer conn.Close()
			name, _, err := say(conn)
			answers <- answer{name, err}
		}()
	}
	for range 2 { // the first ones reach t1
		if a := <-answers; a.name != "t1" {
			t.Fatalf("%q answered: %v", a.name, a.err)
		}
	}
	c.nodeIs(1, model.NodeDown)
	c.nodes[0].reconcile()
	c.balance(0, "t1", caller)
	for range clients - 2 {
		if a := <-answers; a.name != "t1" {
			t.Errorf("%q answered: %v", a.name, a.err)
		}
	}
}
