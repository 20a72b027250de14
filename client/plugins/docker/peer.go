package docker

import (
	"context"
	"net"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
)

// peerOf returns the id of the process at the other end of a unix socket, or 0.
func peerOf(c net.Conn) (pid int) {
	peer, err := rawfd.Peer(c.(*net.UnixConn))
	if err != nil {
		return 0
	}
	return int(peer.Pid)
}

type peerKey struct{}

func withPeer(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, peerKey{}, peerOf(c))
}

// reachable returns our path to a namespace that the calling engine has named. If the engine has a mount namespace of
// its own, as in a snap, only its root directory leads there.
func reachable(ctx context.Context, netns string) string {
	mounted := func(path string) bool {
		var st unix.Statfs_t
		return unix.Statfs(path, &st) == nil && st.Type == unix.NSFS_MAGIC
	}
	pid, _ := ctx.Value(peerKey{}).(int)
	if theirs := filepath.Join("/proc", strconv.Itoa(pid), "root", netns); mounted(theirs) && !mounted(netns) {
		return theirs
	}
	return netns
}
