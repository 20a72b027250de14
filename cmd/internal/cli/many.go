package cli

import (
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/util/parallel"
)

// each calls do for every reference, one after the other. It prints the references that succeed, and joins the
// errors.
func (a *app) each(refs []string, do func(ref string) error) error {
	return a.inOrder(refs, 1, func(ref string) (string, error) { return ref, do(ref) })
}

// eachAtOnce is like each, but handles many references at the same time. The output keeps their order.
func (a *app) eachAtOnce(refs []string, do func(ref string) error) error {
	return a.inOrder(refs, a.atOnce, func(ref string) (string, error) { return ref, do(ref) })
}

// inOrder calls do for every reference, up to limit at the same time. It prints the results in the order of the
// references, each as soon as it and all before it are known.
func (a *app) inOrder(refs []string, limit int, do func(ref string) (string, error)) error {
	var errs []error
	for text, err := range parallel.Results(refs, limit, do) {
		if err != nil {
			errs = append(errs, errors.New(explain(err)))
		} else {
			fmt.Fprintln(a.stdout, text)
		}
	}
	return errors.Join(errs...)
}

// removeEach is eachAtOnce for objects that may depend on each other, as a sidecar does on its owner. If the state
// forbids a removal, it is tried again after the others.
func (a *app) removeEach(refs []string, remove func(ref string) error) error {
	var errs []error
	for _, err := range parallel.Results(refs, a.atOnce, func(ref string) (string, error) { return ref, remove(ref) }) {
		errs = append(errs, err)
	}
	someHaveGone := slices.Contains(errs, nil)
	next := 0
	return a.each(refs, func(ref string) error {
		err := errs[next]
		next++
		if someHaveGone && status.Code(err) == codes.FailedPrecondition {
			return remove(ref)
		}
		return err
	})
}
