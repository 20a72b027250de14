package nl

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// AbortSockets ends the TCP connections of the namespace that match, as `ss --kill` does. Their program gets
// ECONNABORTED, and their peer a reset. A dry pass, or a kernel without CONFIG_INET_DIAG_DESTROY, ends none.
func (c *Conn) AbortSockets(match func(Socket) bool) error {
	if c.plan.IsDry() {
		return nil
	}
	all, err := c.tcpSockets()
	if err != nil {
		return err
	}
	r, err := openRaw(c.ns, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return err
	}
	defer r.close()
	for _, s := range all {
		if s.State == netlink.TCP_LISTEN || !match(endsOf(s)) {
			continue
		}
		if err := r.send(abortRequest(s)); err != nil {
			return fmt.Errorf("cannot end a connection: %w", err)
		}
		err := r.receive(func(a answer) (bool, error) {
			if e := a.errno(); e != 0 {
				return true, e
			}
			return true, nil
		})
		// ENOENT and ESTALE say that the socket has gone meanwhile.
		if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ESTALE) && !errors.Is(err, unix.EOPNOTSUPP) {
			return fmt.Errorf("cannot end a connection: %w", err)
		}
	}
	return nil
}

// abortRequest returns SOCK_DESTROY with a struct inet_diag_req_v2.
func abortRequest(s *netlink.Socket) []byte {
	const ports, source, destination, device, cookie = 8, 12, 28, 44, 48 // offsets
	msg := make([]byte, unix.NLMSG_HDRLEN+sizeofDiagRequest)
	body := msg[unix.NLMSG_HDRLEN:]
	body[0], body[1] = s.Family, unix.IPPROTO_TCP
	binary.BigEndian.PutUint16(body[ports:], s.ID.SourcePort)
	binary.BigEndian.PutUint16(body[ports+2:], s.ID.DestinationPort)
	from, to := s.ID.Source.To16(), s.ID.Destination.To16()
	if s.Family == unix.AF_INET {
		from, to = from.To4(), to.To4()
	}
	copy(body[source:], from)
	copy(body[destination:], to)
	binary.NativeEndian.PutUint32(body[device:], s.ID.Interface)
	binary.NativeEndian.PutUint32(body[cookie:], s.ID.Cookie[0])
	binary.NativeEndian.PutUint32(body[cookie+4:], s.ID.Cookie[1])
	putHeader(msg, unix.SOCK_DESTROY, unix.NLM_F_REQUEST|unix.NLM_F_ACK, 0)
	return msg
}
