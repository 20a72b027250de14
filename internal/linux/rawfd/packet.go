package rawfd

import (
	"encoding/binary"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// OpenPacket opens a non-blocking packet socket in the thread's network namespace (packet(7)). kind is SOCK_RAW for
// frames, or SOCK_DGRAM for their contents. It receives nothing until it is bound, so a filter can come first.
func OpenPacket(kind int) (fd int, err error) {
	return unix.Socket(unix.AF_PACKET, kind|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
}

// LinkAddr returns the address of a packet socket for a link and an EtherType. Link 0 stands for all.
func LinkAddr(link int, etherType uint16) *unix.SockaddrLinklayer {
	inNetworkOrder := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, etherType))
	return &unix.SockaddrLinklayer{Ifindex: link, Protocol: inNetworkOrder}
}

// Tap lets a packet socket receive the packets of all links that pass a filter.
func Tap(fd int, filter []bpf.RawInstruction) error {
	if err := SetFilter(fd, filter); err != nil {
		return err
	}
	return unix.Bind(fd, LinkAddr(0, unix.ETH_P_ALL))
}

// ClosePacket closes a packet socket in the background, because the kernel waits for an RCU grace period of 10 ms or
// more (packet_release in net/packet/af_packet.c).
func ClosePacket(fd int) { go unix.Close(fd) }
