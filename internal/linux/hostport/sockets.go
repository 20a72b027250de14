package hostport

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
)

// socket is a listening TCP socket, or a UDP socket without a peer.
type socket struct {
	addr   netip.Addr
	port   uint16
	inode  string
	queued bool // connections or datagrams wait for the program
}

// sockets returns the sockets of both families in the network namespace of a process, which is an entry of /proc.
// It prefers sock_diag(7), because each read of /proc/PID/net/tcp walks the connection table of the whole machine.
func sockets(process string, proto model.Protocol) []socket {
	if all, err := fromDiag(process, proto); err == nil {
		return all
	}
	return fromProc(process, proto)
}

var diagProtocols = map[model.Protocol]uint8{model.TCP: unix.IPPROTO_TCP, model.UDP: unix.IPPROTO_UDP}

// noModule has the protocols for which the kernel lacks sock_diag. It would run modprobe for each request.
var noModule sync.Map

// fromDiag fails without the kernel's module, or without the right to enter the namespace.
func fromDiag(process string, proto model.Protocol) (all []socket, err error) {
	number, known := diagProtocols[proto]
	_, missing := noModule.Load(proto)
	if !known || missing {
		return nil, errors.ErrUnsupported
	}
	ns, err := netns.Open("/proc/" + process + "/ns/net")
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	listeners, err := nl.Listeners(ns, number)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EPROTONOSUPPORT) {
		noModule.Store(proto, true)
		return nil, errors.ErrUnsupported
	}
	for _, l := range listeners {
		all = append(all, socket{l.At.Addr(), l.At.Port(), strconv.FormatUint(uint64(l.Inode), 10), l.Queued > 0})
	}
	return all, err
}

func fromProc(process string, proto model.Protocol) (all []socket) {
	for _, family := range []string{"", "6"} {
		b, err := os.ReadFile("/proc/" + process + "/net/" + proto.String() + family)
		if err != nil { // SCTP has another file, and the host may have no IPv6
			continue
		}
		for line := range strings.Lines(string(b)) {
			if s, ok := parse(line); ok {
				all = append(all, s)
			}
		}
	}
	return all
}

// parse reads a line of /proc/net/tcp and its like; those of sockets that have a peer are not ok.
func parse(line string) (s socket, ok bool) {
	const listening, unconnected = "0A", "07"
	col := strings.Fields(line)
	if len(col) < 10 || col[3] != listening && col[3] != unconnected {
		return s, false
	}
	addrText, portText, _ := strings.Cut(col[1], ":")
	raw, err := hex.DecodeString(addrText)
	port, perr := strconv.ParseUint(portText, 16, 16)
	if err != nil || perr != nil || len(raw) != 4 && len(raw) != 16 {
		return s, false
	}
	for i := 0; i < len(raw); i += 4 { // 32-bit words in the host's byte order
		binary.NativeEndian.PutUint32(raw[i:], binary.BigEndian.Uint32(raw[i:]))
	}
	a, _ := netip.AddrFromSlice(raw)
	_, received, _ := strings.Cut(col[4], ":")
	return socket{a.Unmap(), uint16(port), col[9], strings.Trim(received, "0") != ""}, true
}
