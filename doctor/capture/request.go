// Package capture collects the packets of sandboxes from their nodes, as one pcapng file.
//
// The collector fetches: a node sends one bounded answer for each question, and keeps the other packets in the kernel.
// So a slow reader makes the kernel drop packets, and no queue grows. Package kernel is the node's side.
package capture

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// MaxPacket is the most that is kept of a packet, in octets.
	MaxPacket = 64 << 10
	// MaxAnswer is the size at which a node's answer ends. Heartbeats wait behind it in the node's session.
	MaxAnswer = 128 << 10

	// With these limits, a filter fits into the 20 KiB that older kernels allow a socket.
	maxPorts     = 16
	maxAddresses = 8

	minFile = 1 << 10
)

// Filter selects packets. An empty list matches all.
type Filter struct {
	Ports      []uint32
	Subnets    []netip.Prefix
	SnapLength uint32
}

// ParseFilter checks a filter, which may be nil, and fills in its defaults.
func ParseFilter(m *pb.CaptureFilter) (Filter, error) {
	f := Filter{Ports: m.GetPorts(), SnapLength: min(cmp.Or(m.GetSnapLength(), MaxPacket), MaxPacket)}
	if n := len(f.Ports); n > maxPorts {
		return f, fmt.Errorf("%d ports are too many: at most %d are possible", n, maxPorts)
	}
	if n := len(m.GetAddresses()); n > maxAddresses {
		return f, fmt.Errorf("%d addresses are too many: at most %d are possible; give a subnet", n, maxAddresses)
	}
	for _, p := range f.Ports {
		if p == 0 || p > math.MaxUint16 {
			return f, fmt.Errorf("port %d: expected a number from 1 to 65535", p)
		}
	}
	for _, s := range m.GetAddresses() {
		subnet, _ := netip.ParsePrefix(s)
		if a, err := netip.ParseAddr(s); err == nil {
			subnet = netip.PrefixFrom(a.Unmap(), a.Unmap().BitLen())
		}
		if !subnet.IsValid() {
			return f, fmt.Errorf("address %.64q: expected an IP address or a subnet, such as 10.0.1.0/24", s)
		}
		f.Subnets = append(f.Subnets, subnet.Masked())
	}
	return f, nil
}

// Validate checks the filter and the bounds of a request.
func Validate(req *pb.CaptureRequest) error {
	if d := req.GetDuration().AsDuration(); d < 0 {
		return fmt.Errorf("duration %s is negative: give 0 for no limit", d)
	}
	if n := req.GetMaxSize(); n != 0 && n < minFile {
		return fmt.Errorf("a size of %d bytes is too small: give at least 1k, or 0 for no limit", n)
	}
	_, err := ParseFilter(req.GetFilter())
	return err
}
