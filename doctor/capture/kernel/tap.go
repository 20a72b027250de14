package kernel

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	"github.com/swarmnet/swarmnet/overlay/dns/redirect"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// ErrHostNetwork refuses a sandbox without a network namespace of its own.
var ErrHostNetwork = errors.New("it is in the host's network, whose packets are not only its own: use tcpdump there")

// sll2Length is the length of the header of LINKTYPE_LINUX_SLL2.
const sll2Length = 20

// tap is a packet socket on all interfaces of a sandbox (packet(7)). Go's poller does not know it, so a packet wakes
// nobody.
type tap struct {
	task    string
	ns      *netns.Handle
	fd      int
	next    *pb.CapturedPacket // read, but not yet in an answer
	stopped bool
}

func openTap(task, path string, filter []bpf.RawInstruction) (*tap, error) {
	ns, err := netns.Open(path)
	if err != nil {
		return nil, err
	}
	t := &tap{task: task, ns: ns, fd: -1}
	if err := t.listen(filter); err != nil {
		t.close()
		return nil, err
	}
	return t, nil
}

func (t *tap) listen(filter []bpf.RawInstruction) error {
	host, err := netns.Current()
	if err != nil {
		return err
	}
	defer host.Close()
	if netns.Same(host.Path(), t.ns.Path()) { // an engine chooses the namespace of an adoption
		return ErrHostNetwork
	}
	err = t.ns.Do(func() (err error) {
		t.fd, err = rawfd.OpenPacket(unix.SOCK_DGRAM)
		return err
	})
	if err == nil {
		err = unix.SetsockoptInt(t.fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1)
	}
	if err == nil {
		err = rawfd.Tap(t.fd, filter)
	}
	if err != nil {
		return fmt.Errorf("open a packet socket: %w", err)
	}
	return nil
}

// stop admits no further packets. Those that wait can still be read.
func (t *tap) stop() {
	t.stopped = true
	_ = rawfd.SetFilter(t.fd, []bpf.RawInstruction{{Op: unix.BPF_RET}})
}

func (t *tap) close() {
	t.ns.Close()
	rawfd.ClosePacket(t.fd)
}

// dropped returns the number of packets that found the buffer full since the last call.
func (t *tap) dropped() uint64 {
	stats, err := unix.GetsockoptTpacketStats(t.fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	if err != nil {
		return 0
	}
	return uint64(stats.Drops)
}

// read returns the next packet, cut to the length of buf, or nil if none waits.
func (t *tap) read(buf []byte) *pb.CapturedPacket {
	var control [64]byte
	n, controlLength, _, sender, err := unix.Recvmsg(t.fd, buf, control[:], unix.MSG_TRUNC)
	from, ok := sender.(*unix.SockaddrLinklayer)
	if err != nil || !ok {
		return nil
	}
	buf = buf[:min(n, len(buf))]
	if from.Hatype == unix.ARPHRD_LOOPBACK {
		restoreDNSPort(buf)
	}
	b := make([]byte, sll2Length, sll2Length+len(buf))
	binary.NativeEndian.PutUint16(b, from.Protocol) // it is in network order
	binary.BigEndian.PutUint32(b[4:], uint32(from.Ifindex))
	binary.BigEndian.PutUint16(b[8:], from.Hatype)
	b[10], b[11] = from.Pkttype, from.Halen
	copy(b[12:], from.Addr[:])
	return &pb.CapturedPacket{
		Task: t.task, At: timestamp(control[:controlLength]), Data: append(b, buf...), Length: uint32(sll2Length + n),
	}
}

// timestamp returns the time in the only control message.
func timestamp(control []byte) int64 {
	var at unix.Timespec
	if _, err := binary.Decode(control[min(len(control), unix.CmsgLen(0)):], binary.NativeEndian, &at); err != nil {
		return time.Now().UnixNano()
	}
	return at.Nano()
}

// restoreDNSPort undoes the redirection of a query to the resolver, so that readers decode it and find its answer.
func restoreDNSPort(ip []byte) {
	if len(ip) >= 24 && ip[0] == 0x45 && (ip[9] == unix.IPPROTO_UDP || ip[9] == unix.IPPROTO_TCP) &&
		netip.AddrFrom4([4]byte(ip[16:])) == resolver && binary.BigEndian.Uint16(ip[22:]) == redirect.Port {
		binary.BigEndian.PutUint16(ip[22:], dnsPort)
	}
}
