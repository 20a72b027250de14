package nft

import (
	"maps"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
)

// The kernel doubles a hash table in the background once it is three quarters full. Here the last element causes that.
func TestKernelObserveWhileASetIsResized(t *testing.T) {
	t.Parallel()
	kerneltest.Require(t, kerneltest.NFTables)
	set := Set{Name: "large", Key: TypeIPv4, Elems: map[string]string{}}
	for i := range uint32(8192*3/4 + 1) {
		set.Elems[string(native(i))] = ""
	}
	want := Table{Family: INet, Name: "resized", Sets: []Set{set}}
	err := With(kerneltest.NewNamespace(t).Path, &Clocks{}, func(c *Conn) error {
		for round := range 20 {
			if _, err := c.Ensure(t.Context(), &Memo{}, want); err != nil {
				return err
			}
			have, err := c.Observe(want.Family, want.Name)
			if err != nil {
				return err
			}
			if got := have.Sets[0].Elems; !maps.Equal(got, set.Elems) {
				t.Errorf("round %d: observed %d of %d elements", round, len(got), len(set.Elems))
			}
			if err := c.Remove(want.Family, want.Name); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
