package kernel

import (
	"slices"
	"sync"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/ipvs"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// serviceCache caches the digest of the desired IPVS services of each namespace, which are built from a T. The kernel
// sends no events for changes in IPVS, so the services are read every few seconds. If their digest equals the cached
// one, which is the usual case, no table is built. The cache only depends on the desired state. The kernel's state is
// read each time.
type serviceCache[T any] struct {
	isFabric bool // the namespaces are the node's router, which clients of other hosts reach; otherwise sandboxes
	equal    func(a, b T) bool
	build    func(T) ipvs.Table

	mu   sync.Mutex
	last map[string]cachedServices[T] // by namespace path
}

// The values of isFabric.
const forFabric, forSandboxes = true, false

type cachedServices[T any] struct {
	input  T
	digest ipvs.Digest // digest of its table
}

func newServiceCache[T any](isFabric bool, equal func(a, b T) bool, build func(T) ipvs.Table) *serviceCache[T] {
	return &serviceCache[T]{isFabric: isFabric, equal: equal, build: build, last: map[string]cachedServices[T]{}}
}

// diff returns the ops that change our services in a namespace to want. Only one goroutine may use a namespace at a
// time.
func (s *serviceCache[T]) diff(p *plan.Plan, c *ipvs.Conn, ns string, isOurs func(ipvs.Key) bool, want T) (
	[]ipvs.Op, error,
) {
	s.mu.Lock()
	last, known := s.last[ns]
	s.mu.Unlock()
	seemsUnchanged := known && s.equal(last.input, want)
	if seemsUnchanged && !p.IsThorough() {
		digest, err := c.Digest(isOurs)
		if err != nil || digest == last.digest {
			return nil, err
		}
	}
	have, err := c.Observe(isOurs)
	if err != nil {
		return nil, err
	}
	table := s.build(want)
	if !p.IsDry() {
		built := cachedServices[T]{want, table.Digest()}
		if seemsUnchanged && built.digest != last.digest && p.IsThorough() {
			p.BlameCache()
		}
		s.store(ns, built)
	}
	if s.isFabric {
		return ipvs.Diff(have, table), nil
	}
	// Each sandbox has its own scheduler, which starts with the destination that was added last. So each adds a
	// different one last, its favourite, and their first connections go to different tasks.
	return diffWithFavouriteLast(ns, have, table), nil
}

func (s *serviceCache[T]) store(ns string, built cachedServices[T]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.last) >= maxCachedNamespaces {
		clear(s.last)
	}
	s.last[ns] = built
}

// lastInput returns the last desired state of a namespace.
func (s *serviceCache[T]) lastInput(ns string) (T, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, known := s.last[ns]
	return last.input, known
}

func (b portTableInput) equal(o portTableInput) bool {
	return slices.Equal(b.addrs, o.addrs) && slices.EqualFunc(b.ports, o.ports, ingress.Port.Equal)
}
