package kernel

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// FastPath selects the hops on which flowtables forward established TCP connections of published ports. The zero value
// selects none. docs/internals/datapath.md explains why the host is never one of them.
type FastPath struct {
	task, entry bool
	// One in so many replies offloads its connection. So short connections seldom pay for a flow.
	oneIn uint32
	why   string // it is off
}

// On reports whether any hop is selected.
func (f FastPath) On() bool { return f.task }

func (f FastPath) String() string {
	switch {
	case f.entry:
		return "on (from other nodes to local tasks, and for ports that nftables balances)"
	case f.task:
		return "on (from other nodes to local tasks)"
	}
	return "off (" + f.why + ")"
}

// FastPath returns the result of WithFastPath.
func (c Choice) FastPath() FastPath { return c.fast }

// WithFastPath returns the choice with the fast path for the flag --fast-path: "auto", "all" or "off".
func (c Choice) WithFastPath(wish string) (Choice, error) {
	missing := errors.New("see the daemon's --fast-path")
	switch wish {
	case "auto", "all":
		missing = probeFastPath()
	case "off":
	default:
		return c, fmt.Errorf("--fast-path %q: expected one of auto, all, off", wish)
	}
	switch {
	case missing == nil:
		c.fast = FastPath{task: true, entry: wish == "all", oneIn: 16}
	case wish == "all":
		return c, fmt.Errorf("--fast-path all: %w; use auto", missing)
	default:
		c.fast = FastPath{why: missing.Error()}
	}
	return c, nil
}

// probeFastPath returns the reason why this kernel cannot have the fast path, or nil.
func probeFastPath() error {
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		return err
	}
	if !hasFlowtableFixes(unix.ByteSliceToString(u.Release[:]), unix.ByteSliceToString(u.Version[:])) {
		return errors.New("it needs Linux 6.8, or 6.1.76 or a later 6.1")
	}
	flows := nft.Flowtable{Name: "flows", Devices: []string{"lo"}}
	err := nft.Try(fastHop{flowtable: flows, back: "lo", oneIn: 1, peers: make([]ingress.Peer, 1)}.taskTable())
	if errors.Is(err, unix.ENOENT) {
		return errors.New("this kernel has no flowtables: CONFIG_NF_FLOW_TABLE_INET, CONFIG_NFT_FLOW_OFFLOAD")
	}
	return err
}

// sandboxPorts stands for the bridge ports of all sandboxes. Linux 7.2 only offloads a connection through a bridge if
// the flowtable has its port. Kernels that know no such pattern are content with the bridge.
const sandboxPorts = "ve*"

var hooksSandboxPorts = sync.OnceValue(func() bool {
	flows := nft.Flowtable{Name: "flows", Devices: []string{sandboxPorts}}
	return nft.Try(nft.Table{Family: nft.INet, Name: fastTaskTable, Flowtables: []nft.Flowtable{flows}}) == nil
})

// hasFlowtableFixes reports whether a kernel has the fixes that no quick probe can find. Older ones forget an offloaded
// connection after two idle minutes, refuse to delete it, or keep a pointer to the deleted device of an ingress chain.
// Debian names the upstream version only in the version of its build.
func hasFlowtableFixes(release, version string) bool {
	var debian string
	if m := regexp.MustCompile(`Debian (\S+)`).FindStringSubmatch(version); m != nil {
		debian = m[1]
	}
	v := make([]int, 3)
	_, _ = fmt.Sscanf(cmp.Or(debian, release), "%d.%d.%d", &v[0], &v[1], &v[2]) // missing numbers are 0
	return slices.Compare(v, []int{6, 8}) >= 0 || v[0] == 6 && v[1] == 1 && v[2] >= 76
}
