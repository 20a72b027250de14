package nl

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

// These are constants of traffic control (linux/rtnetlink.h, linux/pkt_sched.h, linux/pkt_cls.h).
const (
	sizeofTCMsg     = 20
	tcaKind         = 1
	tcaOptions      = 2
	tcaBPFOpsLen    = 4
	tcaBPFOps       = 5
	tcaBPFFlags     = 8
	tcaBPFActDirect = 1          // the program's result is the action
	tcIngress       = 0xffff0000 // handle of the ingress qdisc
	tcActOK         = 0
	tcActShot       = 2
)

// EnsureSourceFilter makes an interface drop all received frames whose source address is not mac. The filter belongs to
// the interface and is deleted with it.
func (c *Conn) EnsureSourceFilter(index int, mac model.MAC) error {
	want := sourceProgram(mac)
	if bytes.Equal(c.filterProgram(index), want) {
		return nil
	}
	return c.adding(func() error {
		if err := c.setFilter(index, want); err != nil {
			return fmt.Errorf("cannot filter by source address: %w: run `modprobe -a sch_ingress cls_bpf`", err)
		}
		return nil
	}, "filter dev %s ingress: only from %s", c.name(index), mac)
}

const sizeofInstruction = 8 // struct sock_filter

// sourceProgram returns a classic BPF program that compares the source address of a frame. It must not read beyond the
// Ethernet header, because a failed read accepts the frame.
func sourceProgram(mac model.MAC) (b []byte) {
	const load, equal = unix.BPF_LD | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ
	for _, i := range []unix.SockFilter{
		{Code: load | unix.BPF_W, K: 6},
		{Code: equal, K: binary.BigEndian.Uint32(mac[:]), Jf: 3},
		{Code: load | unix.BPF_H, K: 10},
		{Code: equal, K: uint32(binary.BigEndian.Uint16(mac[4:])), Jf: 1},
		{Code: unix.BPF_RET, K: tcActOK},
		{Code: unix.BPF_RET, K: tcActShot},
	} {
		b = append(binary.NativeEndian.AppendUint16(b, i.Code), i.Jt, i.Jf)
		b = binary.NativeEndian.AppendUint32(b, i.K)
	}
	return b
}

// filterMessage returns the beginning of a message about our filter, which has handle 1 and priority 1.
func filterMessage(index int) []byte {
	all := binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL}) // in network byte order
	msg := make([]byte, unix.NLMSG_HDRLEN+4)
	for _, field := range []uint32{uint32(index), 1, tcIngress, 1<<16 | uint32(all)} {
		msg = binary.NativeEndian.AppendUint32(msg, field)
	}
	return AppendAttr(msg, tcaKind, []byte("bpf\x00"))
}

// filterProgram returns the program of our filter, or nil if it cannot be read.
func (c *Conn) filterProgram(index int) (program []byte) {
	_ = c.ask(filterMessage(index), unix.RTM_GETTFILTER, 0, func(body []byte) { // it fails if there is no filter
		program = bytes.Clone(Nested(body[min(sizeofTCMsg, len(body)):], tcaOptions, tcaBPFOps))
	})
	return program
}

func (c *Conn) setFilter(index int, program []byte) error {
	qdisc := netlink.QdiscAttrs{LinkIndex: index, Handle: tcIngress, Parent: netlink.HANDLE_INGRESS}
	if err := c.h.QdiscAdd(&netlink.Ingress{QdiscAttrs: qdisc}); err != nil && !errors.Is(err, unix.EEXIST) {
		return err
	}
	count := uint16(len(program) / sizeofInstruction)
	options := AppendAttr(nil, tcaBPFOpsLen, binary.NativeEndian.AppendUint16(nil, count))
	options = AppendAttr(options, tcaBPFOps, program)
	options = AppendAttr(options, tcaBPFFlags, binary.NativeEndian.AppendUint32(nil, tcaBPFActDirect))
	msg := AppendAttr(filterMessage(index), tcaOptions, options)
	return c.request(msg, unix.RTM_NEWTFILTER, unix.NLM_F_CREATE|unix.NLM_F_REPLACE)
}
