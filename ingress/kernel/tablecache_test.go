package kernel

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
)

// Subnets come and go, and the table is changed without reading it. The result is the same as with reading.
func TestKernelStepsOverSubnets(t *testing.T) {
	t.Parallel()
	kerneltest.Require(t, kerneltest.NFTables)
	ns, r := kerneltest.NewNamespace(t), rand.New(rand.NewPCG(1, 2))
	cfg := Config{ReturnPath: ReturnByRoute}.withDefaults()
	build := func(w fabricInput) []nft.Table { return []nft.Table{fabricTable(cfg, w.mesh, w.devices)} }
	var cache tableCache[fabricInput]
	var kinds [5]int // of each network: missing, open, with two subnets, closed
	for step := range 60 {
		kinds[r.IntN(len(kinds))] = r.IntN(4)
		var w fabricInput
		for i, kind := range kinds {
			vni, addr := model.VNI(i+1), netip.AddrFrom4([4]byte{10, 0, byte(i), 0})
			w.mesh.Direct = append(w.mesh.Direct, ingress.Direct{Addr: addr.Next(), VNI: vni})
			subnets := []ingress.Subnet{
				{VNI: vni, Prefix: netip.PrefixFrom(addr, 24), Closed: kind == 3},
				{VNI: vni, Prefix: netip.PrefixFrom(netip.AddrFrom16([16]byte{0xfd, byte(i)}), 64)},
			}
			w.mesh.Subnets = append(w.mesh.Subnets, subnets[:[]int{0, 1, 2, 1}[kind]]...)
		}
		dry, p := plan.Dry(context.Background())
		err := nft.WithKept(ns.Path, cfg.Clocks, func(c *nft.Conn) error {
			if _, err := cache.ensure(context.Background(), c, w, trimFabricInputs, build); err != nil {
				return err
			}
			_, err := c.Ensure(dry, &nft.Memo{}, build(w)...)
			return err
		})
		if err != nil || len(p.Lines()) > 0 {
			t.Fatalf("after step %d, to %v: %v, %v", step, kinds, p.Lines(), err)
		}
	}
}
