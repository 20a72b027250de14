package nft

import (
	"fmt"
	"sync"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
)

func TestKernelOurUsersDoNotMakeEachOtherRead(t *testing.T) {
	kerneltest.Require(t, kerneltest.NFTables)
	ns, err := netns.Open(kerneltest.NewNamespace(t).Path)
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	var clocks Clocks
	var wg sync.WaitGroup
	for user := range 3 {
		wg.Go(func() {
			var memo Memo
			was := Table{Family: INet, Name: fmt.Sprint("user", user)}
			err := clocks.With(ns, func(c *Conn) error {
				_, err := c.Ensure(t.Context(), &memo, was)
				return err
			})
			for i := 0; i < 30 && err == nil; i++ {
				is := was
				is.Chains = append(is.Chains, Chain{Name: fmt.Sprint("chain", i)})
				err = clocks.With(ns, func(c *Conn) error {
					_, ok, err := c.Change(t.Context(), &memo, []Table{was}, []Table{is})
					if !ok && err == nil && c.cookie != 0 {
						err = fmt.Errorf("table %s must be read before change %d", is.Name, i)
					}
					return err
				})
				was = is
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
}
