package raftnode

import (
	"sync"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// queue holds the work of one goroutine. Its size is limited indirectly: raft hands out only a limited amount of work
// until earlier work is done.
type queue[T any] struct {
	mu    sync.Mutex
	items []T
	wake  chan struct{}
}

func newQueue[T any]() *queue[T] { return &queue[T]{wake: make(chan struct{}, 1)} }

func (q *queue[T]) push(items ...T) {
	if len(items) == 0 {
		return
	}
	q.mu.Lock()
	q.items = append(q.items, items...)
	q.mu.Unlock()
	wake.Up(q.wake)
}

// pushFront puts items back without waking the goroutine, because they are waiting for another event.
func (q *queue[T]) pushFront(items []T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.items = append(items, q.items...)
}

// take removes and returns all items.
func (q *queue[T]) take() []T {
	q.mu.Lock()
	defer q.mu.Unlock()
	items := q.items
	q.items = nil
	return items
}

func (q *queue[T]) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items) == 0
}
