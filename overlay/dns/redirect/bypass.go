package redirect

import (
	"cmp"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

const bypassMark = 0x77

func bypassRule() nft.Rule { return nft.R(nft.INet, nft.MarkIs(bypassMark, ^uint32(0)), nft.Accept()) }

// Bypass is a net.Dialer's Control. Queries of its sockets are not redirected, so they reach the resolver that a
// container engine has at the same address.
func Bypass(_, _ string, c syscall.RawConn) error {
	var set error
	err := c.Control(func(fd uintptr) { set = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, bypassMark) })
	return cmp.Or(err, set)
}
