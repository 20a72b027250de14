package nl

import (
	"encoding/binary"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

// Port contains the settings of a bridge port (bridge(8), `bridge link set`).
type Port struct {
	// With Learning, the bridge learns addresses from frames of the port. With Flood, it sends frames to unknown
	// addresses out of the port.
	Learning, Flood bool
	// Isolated prevents frames between this port and other isolated ports.
	Isolated bool
	// Locked drops frames whose source address has no entry for this port, so that nobody can send with the address
	// of another. Kernels before 5.18 ignore it: see EnsurePort.
	Locked bool
}

// These are attributes of a bridge port (linux/if_link.h).
const (
	brportLearning = 8
	brportFlood    = 9
	brportIsolated = 33
	brportLocked   = 39
)

// SetPort sets all bridge port settings of an interface in one request.
func (c *Conn) SetPort(index int, p Port) error {
	var info []byte
	for _, a := range []struct {
		typ uint16
		on  bool
	}{{brportLearning, p.Learning}, {brportFlood, p.Flood}, {brportIsolated, p.Isolated}, {brportLocked, p.Locked}} {
		v := []byte{0}
		if a.on {
			v[0] = 1
		}
		info = AppendAttr(info, a.typ, v)
	}
	msg := make([]byte, unix.NLMSG_HDRLEN+unix.SizeofIfInfomsg)
	msg[unix.NLMSG_HDRLEN] = unix.AF_BRIDGE
	binary.NativeEndian.PutUint32(msg[unix.NLMSG_HDRLEN+4:], uint32(index))
	msg = AppendAttr(msg, unix.IFLA_PROTINFO|unix.NLA_F_NESTED, info)
	return c.setLink(index, func() error { return c.request(msg, unix.RTM_SETLINK, 0) }, "type bridge_slave %s", p)
}

// request sends one message and reads its acknowledgement. It fills in the message header.
func (c *Conn) request(msg []byte, typ, flags uint16) error {
	return c.ask(msg, typ, unix.NLM_F_ACK|flags, nil)
}

// ask sends one message and passes the body of the answer to read. It fills in the message header.
func (c *Conn) ask(msg []byte, typ, flags uint16, read func(body []byte)) error {
	seq := c.seq
	c.seq++
	putHeader(msg, typ, unix.NLM_F_REQUEST|flags, seq)
	if err := c.sendRaw(msg); err != nil {
		return fmt.Errorf("cannot ask rtnetlink: %w", err)
	}
	return c.raw.receive(func(a answer) (bool, error) {
		switch {
		case a.seq != seq:
			return false, nil
		case a.typ == unix.NLMSG_ERROR:
			if e := a.errno(); e != 0 {
				return true, e
			}
			return true, nil
		case read == nil: // only the acknowledgement counts
			return false, nil
		}
		read(a.body)
		return true, nil
	})
}

// infoSlaveData is the attribute that contains the settings of a port in an answer to RTM_GETLINK (linux/if_link.h).
const infoSlaveData = 5

// Port returns the settings of a bridge port.
func (c *Conn) Port(index int) (Port, error) {
	p, _, err := c.port(index)
	return p, err
}

// EnsurePort calls SetPort if a setting differs from want. If the port must be locked and the kernel cannot do that,
// the port gets a filter that accepts only frames from source.
func (c *Conn) EnsurePort(index int, want Port, source model.MAC) error {
	have, locks, err := c.port(index)
	if err != nil {
		return err
	}
	if want.Locked && !locks {
		if err := c.EnsureSourceFilter(index, source); err != nil {
			return fmt.Errorf("this kernel has no locked bridge ports (Linux 5.18), and %w", err)
		}
		have.Locked = true
	}
	if have == want {
		return nil
	}
	return c.SetPort(index, want)
}

// port is like Port, and also reports whether the kernel supports locked ports.
func (c *Conn) port(index int) (p Port, locks bool, err error) {
	msg := make([]byte, unix.NLMSG_HDRLEN+unix.SizeofIfInfomsg)
	binary.NativeEndian.PutUint32(msg[unix.NLMSG_HDRLEN+4:], uint32(index))
	err = c.ask(msg, unix.RTM_GETLINK, 0, func(body []byte) {
		if len(body) < unix.SizeofIfInfomsg {
			return
		}
		EachAttr(Nested(body[unix.SizeofIfInfomsg:], unix.IFLA_LINKINFO), func(typ uint16, data []byte) {
			if typ == infoSlaveData {
				locks = p.read(data)
			}
		})
	})
	return p, locks, wrapLink("look up the port of", index, err)
}

func (p *Port) read(data []byte) (locks bool) {
	EachAttr(data, func(typ uint16, v []byte) {
		on := len(v) == 1 && v[0] != 0
		switch typ {
		case brportLearning:
			p.Learning = on
		case brportFlood:
			p.Flood = on
		case brportIsolated:
			p.Isolated = on
		case brportLocked:
			p.Locked, locks = on, true
		}
	})
	return locks
}

// EachAttr calls fn for each attribute in a list, with its type without flags.
func EachAttr(b []byte, fn func(typ uint16, data []byte)) {
	for len(b) >= unix.SizeofRtAttr {
		n := int(binary.NativeEndian.Uint16(b))
		if n < unix.SizeofRtAttr || n > len(b) {
			return
		}
		fn(binary.NativeEndian.Uint16(b[2:])&^(unix.NLA_F_NESTED|unix.NLA_F_NET_BYTEORDER), b[unix.SizeofRtAttr:n])
		b = b[min(align(n), len(b)):]
	}
}

func (p Port) String() string {
	word := func(on bool) string {
		if on {
			return "on"
		}
		return "off"
	}
	return fmt.Sprintf("learning %s flood %s isolated %s locked %s", word(p.Learning), word(p.Flood), word(p.Isolated), word(p.Locked))
}

func wrapLink(what string, index int, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("cannot %s link %d: %w", what, index, err)
}
