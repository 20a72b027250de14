package nl

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestReadsFitLargePages(t *testing.T) {
	for page, want := range map[int]int{4 << 10: 4 << 10, 16 << 10: 8 << 10, 64 << 10: 8 << 10} {
		if got := leastRead(page); got != want {
			t.Errorf("with pages of %d octets, a read has %d, want %d", page, got, want)
		}
	}
}

// A caller that asks for reads of less than a page still gets the whole list. IPVS does so on kernels with large pages.
func TestKernelSmallReadsLoseNothing(t *testing.T) {
	families := func(most int) (n int) {
		g, err := OpenGeneric("", unix.GENL_ID_CTRL, most)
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
