package kernel

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/doctor/capture"
	"github.com/swarmnet/swarmnet/overlay/dns/redirect"
)

const dnsPort = 53

// resolver is the address of the name server in every sandbox.
var resolver = netip.AddrFrom4([4]byte{127, 0, 0, 11})

// code is a part of a socket filter. Its offsets count from the network header.
type code = []bpf.Instruction

// test holds if load yields one of the values.
type test struct {
	load   code
	values []uint32
}

// compile returns the socket filter for f. It cuts no packet, because the reader needs the whole length.
func compile(f capture.Filter) ([]bpf.RawInstruction, error) {
	prog := code{ // the loopback interface shows each packet twice
		bpf.LoadExtension{Num: bpf.ExtLinkLayerType},
		bpf.JumpIf{Val: unix.ARPHRD_LOOPBACK, SkipFalse: 3},
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Val: unix.PACKET_OUTGOING, SkipFalse: 1},
		bpf.RetConstant{},
	}
	if len(f.Ports) > 0 {
		prog = append(prog, require(portCases(f.Ports))...)
	}
	if len(f.Subnets) > 0 {
		prog = append(prog, require(subnetCases(f.Subnets))...)
	}
	return bpf.Assemble(append(prog, bpf.RetConstant{Val: 1 << 30}))
}

// require returns code that drops a packet unless all tests of one case hold. It is built from its end, so that the
// distance of each jump is known.
func require(cases [][]test) code {
	rest := code{bpf.RetConstant{}}
	for _, tests := range slices.Backward(cases) {
		c := code{bpf.Jump{Skip: uint32(len(rest))}}
		for _, t := range slices.Backward(tests) {
			compare := make(code, len(t.values))
			for i, v := range t.values {
				jump := bpf.JumpIf{Val: v, SkipTrue: uint8(len(t.values) - 1 - i)}
				if jump.SkipTrue == 0 {
					jump.SkipFalse = uint8(len(c))
				}
				compare[i] = jump
			}
			c = slices.Concat(t.load, compare, c)
		}
		rest = append(c, rest...)
	}
	return rest
}

func portCases(ports []uint32) [][]test {
	transport := func(offset uint32) test {
		return field(offset, 1, 0xff, unix.IPPROTO_TCP, unix.IPPROTO_UDP, unix.IPPROTO_SCTP)
	}
	four := func(offset uint32, ports ...uint32) []test {
		firstFragment := field(6, 2, 0x1fff, 0)
		port := test{code{bpf.LoadMemShift{}, bpf.LoadIndirect{Off: offset, Size: 2}}, ports}
		return []test{etherType(unix.ETH_P_IP), transport(9), firstFragment, port}
	}
	six := func(offset uint32) []test {
		return []test{etherType(unix.ETH_P_IPV6), transport(6), field(40+offset, 2, 0xffff, ports...)}
	}
	cases := [][]test{four(0, ports...), four(2, ports...), six(0), six(2)}
	if slices.Contains(ports, dnsPort) {
		toResolver := inSubnet(unix.ETH_P_IP, 16, netip.PrefixFrom(resolver, 32))
		cases = append(cases, append(toResolver, four(2, redirect.Port)...))
	}
	return cases
}

func subnetCases(subnets []netip.Prefix) (cases [][]test) {
	for _, s := range subnets {
		if s.Addr().Is4() {
			cases = append(cases, inSubnet(unix.ETH_P_IP, 12, s), inSubnet(unix.ETH_P_IP, 16, s),
				inSubnet(unix.ETH_P_ARP, 14, s), inSubnet(unix.ETH_P_ARP, 24, s))
		} else {
			cases = append(cases, inSubnet(unix.ETH_P_IPV6, 8, s), inSubnet(unix.ETH_P_IPV6, 24, s))
		}
	}
	return cases
}

func inSubnet(protocol, offset uint32, s netip.Prefix) []test {
	tests, addr := []test{etherType(protocol)}, s.Addr().AsSlice()
	for i := 0; 8*i < s.Bits(); i += 4 {
		mask := ^(^uint32(0) >> (s.Bits() - 8*i))
		tests = append(tests, field(offset+uint32(i), 4, mask, binary.BigEndian.Uint32(addr[i:])))
	}
	return tests
}

func etherType(protocol uint32) test {
	return test{code{bpf.LoadExtension{Num: bpf.ExtProto}}, []uint32{protocol}}
}

func field(offset uint32, size int, mask uint32, values ...uint32) test {
	return test{code{bpf.LoadAbsolute{Off: offset, Size: size}, bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: mask}}, values}
}
