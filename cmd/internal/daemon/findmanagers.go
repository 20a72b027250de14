package daemon

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// The pause before a search for managers doubles from minSearchPause to maxSearchPause.
	minSearchPause = 2 * time.Second
	maxSearchPause = 10 * time.Second
	// maxSearchedWorkers is the number of workers' addresses in one search, and searchTimeout limits the time for it.
	maxSearchedWorkers = 16
	searchTimeout      = 3 * time.Second
)

// findManagers looks for the managers at the addresses of all nodes while this node has no session, until ctx ends.
// Hosts may have swapped their addresses at a reboot.
func (m *member) findManagers(ctx context.Context, a *agent.Agent) error {
	for pause := minSearchPause; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-m.dialed: // the node has tried to connect to a manager
		}
		if !wake.Sleep(ctx, pause) || !m.hasLostManagers() {
			pause = minSearchPause
			continue
		}
		pause = min(2*pause, maxSearchPause)
		set := a.Assigned()
		var unknown []string
		for addr, id := range m.searchManagers(ctx, set) {
			if addr != set.Nodes[id].Description.APIAddr {
				m.log.Info("found a manager at another node's address", "manager", set.Nodes[id].Name(), "addr", addr)
			}
			if !slices.Contains(set.Cluster.Managers, addr) {
				unknown = append(unknown, addr)
			}
			if mgr := m.manager.Load(); mgr != nil {
				mgr.Found(id, addr)
			}
		}
		if len(unknown) > 0 {
			a.Follow(append(m.managerAddrs(), unknown...)) // the session tries these addresses, too
		}
	}
}

// searchManagers returns the managers that answer, by address. It tries the addresses of all managers and of some
// workers. A node only counts if the assignments list it as a manager, because a demoted node may have kept its
// certificate.
func (m *member) searchManagers(ctx context.Context, set model.AssignmentSet) map[string]model.NodeID {
	isManager := func(id model.NodeID) bool {
		n, ok := set.Nodes[id]
		return ok && n.Spec.Role == model.RoleManager
	}
	var addrs, workers []string
	ownAddr := m.record().Addresses.Advertise
	for id, n := range set.Nodes {
		switch addr := n.Description.APIAddr; {
		case addr == "" || addr == ownAddr:
		case isManager(id):
			addrs = append(addrs, addr)
		default:
			workers = append(workers, addr)
		}
	}
	rand.Shuffle(len(workers), func(i, j int) { workers[i], workers[j] = workers[j], workers[i] })
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	found := map[string]model.NodeID{}
	for _, addr := range append(addrs, workers[:min(len(workers), maxSearchedWorkers)]...) {
		wg.Go(func() {
			// ManagerAt uses isManager only to accept an expired certificate.
			if id, err := m.id.ManagerAt(ctx, addr, isManager); err == nil && isManager(id) {
				mu.Lock()
				defer mu.Unlock()
				found[addr] = id
			}
		})
	}
	wg.Wait()
	return found
}
