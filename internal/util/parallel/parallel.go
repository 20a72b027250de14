// Package parallel makes independent requests at the same time, so that together they cost about one round trip.
// Results keep the order of their items, and a failure cancels nothing.
package parallel

import (
	"cmp"
	"errors"
	"iter"

	"golang.org/x/sync/errgroup"
)

// Width is the number of requests that a command normally has under way.
const Width = 32

// Results calls do for up to width items at a time. It yields each result as soon as all before it are known, and
// returns when all calls have ended.
func Results[T, R any](items []T, width int, do func(T) (R, error)) iter.Seq2[R, error] {
	type outcome struct {
		value R
		err   error
		known chan struct{}
	}
	return func(yield func(R, error) bool) {
		outcomes := make([]outcome, len(items))
		for i := range outcomes {
			outcomes[i].known = make(chan struct{})
		}
		go func() {
			var g errgroup.Group
			g.SetLimit(width)
			for i, item := range items {
				g.Go(func() error {
					defer close(outcomes[i].known)
					outcomes[i].value, outcomes[i].err = do(item)
					return nil
				})
			}
		}()
		wanted := true
		for i := range outcomes {
			<-outcomes[i].known
			wanted = wanted && yield(outcomes[i].value, outcomes[i].err)
		}
	}
}

// Map returns the result and the error of each item.
func Map[T, R any](items []T, do func(T) (R, error)) (results []R, errs []error) {
	for value, err := range Results(items, Width, do) {
		results, errs = append(results, value), append(errs, err)
	}
	return results, errs
}

// Each calls do for all items, and joins the errors.
func Each[T any](items []T, do func(T) error) error {
	_, errs := Map(items, func(item T) (struct{}, error) { return struct{}{}, do(item) })
	return errors.Join(errs...)
}

// Do calls all functions, and returns the error of the first in the list that has failed.
func Do(calls ...func() error) error {
	_, errs := Map(calls, func(call func() error) (struct{}, error) { return struct{}{}, call() })
	return cmp.Or(errs...)
}
