package nl

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// These are the sizes of struct inet_diag_req_v2 and struct inet_diag_msg in sock_diag(7).
const (
	sizeofDiagRequest = 56
	sizeofDiagAnswer  = 72
)

// Listener is a listening TCP socket, or a UDP socket without a peer.
type Listener struct {
	At    netip.AddrPort
	Inode uint32
	// Queued counts the connections that wait to be accepted, or the unread bytes of a UDP socket.
	Queued uint32
}

// Listeners returns the listeners of both families in a namespace. protocol is IPPROTO_TCP or IPPROTO_UDP.
// If the kernel lacks sock_diag(7) for it, the error is ENOENT or EPROTONOSUPPORT.
func Listeners(ns *netns.Handle, protocol uint8) (all []Listener, err error) {
	r, err := openRaw(ns, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, err
	}
	defer r.close()
	take := func(a answer) (done bool, err error) {
		if a.typ == unix.NLMSG_DONE || a.typ == unix.NLMSG_ERROR {
			if e := a.errno(); e != 0 {
				return true, e
			}
			return true, nil
		}
		if l, ok := parseListener(a.body); ok {
			all = append(all, l)
		}
		return false, nil
	}
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		if err := r.send(listenersRequest(family, protocol)); err != nil {
			return nil, fmt.Errorf("cannot ask for sockets: %w", err)
		}
		if err := r.receive(take); err != nil {
			return nil, fmt.Errorf("cannot list sockets: %w", err)
		}
	}
	return all, nil
}

// listenersRequest asks for one state only. With any other, the kernel would walk the machine's table of connections.
func listenersRequest(family, protocol uint8) []byte {
	state := netlink.TCP_LISTEN
	if protocol == unix.IPPROTO_UDP {
		state = netlink.TCP_CLOSE
	}
	msg := make([]byte, unix.NLMSG_HDRLEN+sizeofDiagRequest)
	body := msg[unix.NLMSG_HDRLEN:]
	body[0], body[1] = family, protocol
	binary.NativeEndian.PutUint32(body[4:], 1<<state)
	putHeader(msg, unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_REQUEST|unix.NLM_F_DUMP, 0)
	return msg
}

// parseListener reads a struct inet_diag_msg.
func parseListener(b []byte) (l Listener, ok bool) {
	const family, port, source, queue, inode = 0, 4, 8, 56, 68 // offsets
	if len(b) < sizeofDiagAnswer {
		return l, false
	}
	addr := netip.AddrFrom16([16]byte(b[source:])).Unmap()
	if b[family] == unix.AF_INET {
		addr = netip.AddrFrom4([4]byte(b[source:]))
	}
	return Listener{
		At:     netip.AddrPortFrom(addr, binary.BigEndian.Uint16(b[port:])),
		Inode:  binary.NativeEndian.Uint32(b[inode:]),
		Queued: binary.NativeEndian.Uint32(b[queue:]),
	}, true
}
