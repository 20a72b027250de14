package nl_test

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
)

// A caller that asks for reads of less than a page still gets the whole list. IPVS does so on kernels with large pages.
func TestKernelSmallReadsLoseNothing(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces) // OpenGeneric enters a namespace, even its own
	families := func(most int) (n int) {
		g, err := nl.OpenGeneric("", unix.GENL_ID_CTRL, most)
		if err != nil {
			t.Fatal(err)
		}
		defer g.Close()
		if err := g.Dump(unix.CTRL_CMD_GETFAMILY, 1, nil, func([]byte) { n++ }); err != nil {
			t.Fatalf("reads of %d octets: %v", most, err)
		}
		return n
	}
	if large, small := families(64<<10), families(128); large == 0 || small < large {
		t.Errorf("small reads return %d families, large ones %d", small, large)
	}
}
