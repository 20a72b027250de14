package kernel

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/ipvs"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
)

// The cache takes all inputs for equal. Only a dry and a thorough pass see the new services, and the latter blames it.
func TestKernelIPVSCacheIsVerified(t *testing.T) {
	t.Parallel()
	kerneltest.Require(t, kerneltest.IPVS)
	ns := kerneltest.NewNamespace(t)
	c := services(t, ns.Path)
	cache := newServiceCache(forFabric, func(_, _ ipvs.Table) bool { return true }, func(t ipvs.Table) ipvs.Table { return t })
	findsChanges := func(p *plan.Plan, want ipvs.Table) bool {
		ops, err := cache.diff(p, c, ns.Path, whatever, want)
		if err != nil {
			t.Fatal(err)
		}
		return len(ops) > 0
	}
	_, dry := plan.Dry(t.Context())
	_, thorough := plan.Thorough(t.Context())
	findsChanges(nil, ipvs.Table{})
	if findsChanges(nil, allSorts()) {
		t.Error("an ordinary pass has not used the cache")
	}
	if !findsChanges(dry, allSorts()) {
		t.Error("a dry pass has used the cache")
	}
	if !findsChanges(thorough, allSorts()) || !thorough.BlamesCache() {
		t.Error("a thorough pass has not found the cache wrong")
	}
}
