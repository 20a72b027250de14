package nft

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
)

// An error of the kernel names the refused object of a transaction.
func TestKernelRefusalIsNamed(t *testing.T) {
	kerneltest.Require(t, kerneltest.NFTables)
	ns, err := netns.Open(kerneltest.NewNamespace(t).Path)
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	open := func() *Conn {
		c, err := Open(ns)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	c, good := open(), R(INet, NFProto(false), Drop())
	table := Table{Family: INet, Name: "t", Chains: []Chain{{Name: "a", Rules: []Rule{good}}, {Name: "b", Rules: []Rule{good, NewRule(text(unix.NFTA_EXPR_NAME, "nonsense"))}}}}
	if _, err := c.Ensure(context.Background(), &Memo{}, table); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "the kernel refuses rule 2 of chain inet t b (nonsense): ") {
		t.Errorf("a rule that the kernel does not know: %v", err)
	}
	// Another program can own a table (NFT_TABLE_F_OWNER, since Linux 5.12).
	const owner = 2
	own := newMessage(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE, INet, text(unix.NFTA_TABLE_NAME, "t"), num(unix.NFTA_TABLE_FLAGS, owner))
	other := open()
	gen, err := other.Generation()
	if err == nil {
		err = other.transact(gen, []unit{{own}})
	}
	if err != nil {
		t.Skip("this kernel has no tables with an owner: ", err)
	}
	table.Chains = table.Chains[:1]
	if _, err := c.Ensure(context.Background(), &Memo{}, table); !errors.Is(err, unix.EPERM) || !strings.Contains(err.Error(), " inet t") {
		t.Errorf("another program's table: %v", err)
	} else {
		t.Log(err)
	}
}
