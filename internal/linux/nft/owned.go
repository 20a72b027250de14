package nft

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
)

// owned is NFT_TABLE_F_OWNER (linux/netfilter/nf_tables.h, since Linux 5.12).
const owned = 2

// CreateOwned creates a table that belongs to the connection's socket, and returns a copy of that socket. No other
// program can change or flush the table. The kernel removes it when the last copy of the socket is closed.
func (c *Conn) CreateOwned(t Table) (*os.File, error) {
	steps, _ := Diff(nil, t)
	list := units(t, steps)
	list[0][0] = newMessage(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE|unix.NLM_F_EXCL, t.Family,
		text(unix.NFTA_TABLE_NAME, t.Name), num(unix.NFTA_TABLE_FLAGS, owned))
	if err := c.transact(anyGeneration, list); err != nil {
		return nil, fmt.Errorf("cannot create table %s: %w", t.Name, err)
	}
	var dup int
	err := rawfd.Use(c.c, func(fd int) (err error) {
		dup, err = unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return nil, err
	}
	c.changed = false // Close need not go into the background: only the last copy waits
	return os.NewFile(uintptr(dup), t.Name), nil
}
