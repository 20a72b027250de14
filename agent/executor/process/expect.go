package process

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// expectTime is the longest time for which a shim holds the output back for expected clients.
const expectTime = 30 * time.Second

// Expect makes the next run of a workload hold its output back for one more client, which therefore loses none.
// started is closed when Start returns. The client calls done once: when it has attached, or has given up.
func (e *Executor) Expect(id model.TaskID) (started <-chan struct{}, done func()) {
	client := make(chan struct{})
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.expected == nil {
		e.expected = map[model.TaskID][]chan struct{}{}
	}
	e.expected[id] = append(e.expected[id], client)
	return client, func() {
		if e.forget(id, client) {
			return
		}
		<-client
		if h, err := e.get(id); err == nil {
			_ = h.ask(request{Op: "ready"}, writeTimeout) // fails if the shim has ended
		}
	}
}

// Expects reports whether a client waits for the next run of a workload.
func (e *Executor) Expects(id model.TaskID) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.expected[id]) > 0
}

// forget removes an expected client, and reports whether no run has counted it yet.
func (e *Executor) forget(id model.TaskID, client chan struct{}) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	i := slices.Index(e.expected[id], client)
	if i < 0 {
		return false
	}
	e.expected[id] = slices.Delete(e.expected[id], i, i+1)
	if len(e.expected[id]) == 0 {
		delete(e.expected, id)
	}
	return true
}

// takeExpected returns the number of clients for a new run, and a function that tells them of its start.
func (e *Executor) takeExpected(id model.TaskID) (count int, tell func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	clients := e.expected[id]
	delete(e.expected, id)
	return len(clients), func() {
		for _, started := range clients {
			close(started)
		}
	}
}

// awaitClients returns when all expected clients are ready, or after expectTime.
func (s *shim) awaitClients() {
	s.awaited.Do(func() {
		for range s.spec.Clients {
			select {
			case <-s.ready:
			case <-time.After(expectTime):
				return
			}
		}
	})
}

func (s *shim) clientReady() { wake.Up(s.ready) }
