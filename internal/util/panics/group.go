package panics

import (
	"context"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// WaitGroup is like sync.WaitGroup, but Wait raises the first panic of its goroutines.
type WaitGroup struct {
	group sync.WaitGroup
	first atomic.Pointer[Panic]
}

// Go calls fn in a new goroutine.
func (g *WaitGroup) Go(fn func()) {
	g.group.Go(func() { g.first.CompareAndSwap(nil, Catch(fn)) })
}

// Wait waits for all goroutines.
func (g *WaitGroup) Wait() {
	g.group.Wait()
	g.first.Swap(nil).Raise()
}

// ErrGroup is like errgroup.Group, but Wait raises the first panic of its goroutines.
type ErrGroup struct {
	group *errgroup.Group
	first atomic.Pointer[Panic]
}

// WithContext returns a group, and a context that ends at the first error or panic, or with Wait.
func WithContext(ctx context.Context) (*ErrGroup, context.Context) {
	group, ctx := errgroup.WithContext(ctx)
	return &ErrGroup{group: group}, ctx
}

// WithLimit returns a group that runs at most n goroutines at a time. A negative n is no limit.
func WithLimit(n int) *ErrGroup {
	group := new(errgroup.Group)
	group.SetLimit(n)
	return &ErrGroup{group: group}
}

// Go calls fn in a new goroutine.
func (g *ErrGroup) Go(fn func() error) {
	g.group.Go(func() (err error) {
		if p := Catch(func() { err = fn() }); p != nil {
			g.first.CompareAndSwap(nil, p)
			return context.Canceled // stops the others
		}
		return err
	})
}

// Wait waits for all goroutines, and returns the first error.
func (g *ErrGroup) Wait() error {
	err := g.group.Wait()
	g.first.Swap(nil).Raise()
	return err
}
