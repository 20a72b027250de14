package nft

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
)

// All elements of a sized set are replaced at once, while it grows beyond its capacity and shrinks again.
func TestKernelSizedSetHoldsAnyNumber(t *testing.T) {
	t.Parallel()
	kerneltest.Require(t, kerneltest.NFTables)
	ns, next := kerneltest.NewNamespace(t), uint32(0)
	for _, n := range []int{128, 128, 129, 2000, 1} {
		s := Set{Name: "marks", Key: TypeMark, Elems: map[string]string{}}
		for range n {
			next++
			s.Elems[string(native(next))] = ""
		}
		s = s.Sized()
		c := Chain{Name: "c", Rules: []Rule{R(INet, In(s.Name, FieldMark), Accept())}}
		want := Table{Family: INet, Name: "t", Sets: []Set{s}, Chains: []Chain{c}}
		err := With(ns.Path, &Clocks{}, func(c *Conn) error {
			if _, err := c.Ensure(t.Context(), &Memo{}, want); err != nil {
				return err
			}
			have, err := c.Observe(INet, want.Name)
			if err == nil && have.String() != want.String() {
				t.Errorf("with %d elements, the table is\n%.500s", n, have)
			}
			return err
		})
		if err != nil {
			t.Fatalf("with %d elements: %v", n, err)
		}
	}
}
