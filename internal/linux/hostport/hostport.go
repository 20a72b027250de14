// Package hostport finds the program that uses a port of a host.
package hostport

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// FreedWithin bounds the time for which a new process of the daemon may still block an address. Until it executes its
// program, it has copies of the daemon's sockets, including closed ones.
const FreedWithin = 2 * time.Second

// Program is a program that uses a port.
type Program struct {
	PID  int // 0: no visible program has the port open; it may belong to the kernel or to another pid namespace
	Name string
}

func (p Program) String() string { return fmt.Sprintf("%s (pid %d)", p.Name, p.PID) }

// Find returns the program that has bound a port in the network namespace of the calling thread. It considers sockets
// on addr and on a wildcard address that covers it. If addr is the zero address or a wildcard, it considers all.
// bound is true if any socket has the port: for UDP one without a peer, for TCP a listening one.
func Find(proto model.Protocol, addr netip.Addr, port uint16) (who Program, bound bool) {
	inodes := map[string]bool{}
	for _, s := range sockets("thread-self", proto) {
		if s.port == port && covers(s.addr, addr) {
			inodes["socket:["+s.inode+"]"] = true
		}
	}
	if len(inodes) == 0 {
		return Program{}, false
	}
	return owner(inodes), true
}

// Ports returns the bound ports in the network namespace of a process: for UDP those of sockets without a peer, for TCP
// those of listening ones. If the process has ended, there are none.
func Ports(pid int, proto model.Protocol) map[uint16]bool {
	ports := map[uint16]bool{}
	for _, s := range sockets(strconv.Itoa(pid), proto) {
		ports[s.port] = true
	}
	return ports
}

// Listeners returns the addresses of the sockets that Ports considers, by port. ok is false if the process has ended.
func Listeners(pid int, proto model.Protocol) (at []netip.AddrPort, ok bool) {
	for _, s := range sockets(strconv.Itoa(pid), proto) {
		at = append(at, netip.AddrPortFrom(s.addr, s.port))
	}
	slices.SortFunc(at, func(a, b netip.AddrPort) int { return cmp.Or(cmp.Compare(a.Port(), b.Port()), a.Compare(b)) })
	_, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/sockstat", pid))
	return slices.Compact(at), err == nil
}

// covers reports whether a socket on one address conflicts with one on another. It assumes that an IPv6 wildcard also
// covers IPv4.
func covers(have, want netip.Addr) bool {
	return !want.IsValid() || want.IsUnspecified() || have.IsUnspecified() && (have.Is6() || want.Is4()) || have == want
}

// owner returns the program that has one of the sockets open. It prefers this process, because a child that is starting
// has copies of its sockets.
func owner(sockets map[string]bool) Program {
	if self := ownerAmong(strconv.Itoa(os.Getpid()), sockets); self.PID != 0 {
		return self
	}
	return ownerAmong("[0-9]*", sockets)
}

// ownerAmong searches the processes whose ids match a pattern.
func ownerAmong(pids string, sockets map[string]bool) Program {
	fds, err := filepath.Glob("/proc/" + pids + "/fd/*")
	if err != nil {
		return Program{}
	}
	for _, fd := range fds {
		if to, err := os.Readlink(fd); err != nil || !sockets[to] {
			continue
		}
		dir := filepath.Dir(filepath.Dir(fd))
		comm, _ := os.ReadFile(filepath.Join(dir, "comm"))
		if pid, err := strconv.Atoi(filepath.Base(dir)); err == nil {
			return Program{pid, strings.TrimSpace(string(comm))}
		}
	}
	return Program{}
}

// OnlyLoopback returns the addresses at which a port is bound in the network namespace of the calling thread, in order.
// It returns nil if any of them is not a loopback address.
func OnlyLoopback(proto model.Protocol, port uint16) []netip.Addr {
	var out []netip.Addr
	for _, s := range sockets("thread-self", proto) {
		switch {
		case s.port != port:
		case !s.addr.IsLoopback():
			return nil
		default:
			out = append(out, s.addr)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// Unaccepted returns the local ports of the TCP connections that wait in an accept queue, by a name of the connection.
// Such a connection has no inode, although this side has not closed it.
func Unaccepted(pid int) map[string]uint16 {
	const established, closeWait = "01", "08"
	out := map[string]uint16{}
	anyWaits := slices.ContainsFunc(sockets(strconv.Itoa(pid), model.TCP), func(s socket) bool { return s.queued })
	if !anyWaits { // listing the connections is costly
		return out
	}
	for _, file := range []string{"tcp", "tcp6"} {
		b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, file))
		for line := range strings.Lines(string(b)) {
			col := strings.Fields(line)
			if len(col) > 9 && col[9] == "0" && (col[3] == established || col[3] == closeWait) {
				_, text, _ := strings.Cut(col[1], ":")
				port, _ := strconv.ParseUint(text, 16, 16)
				out[col[1]+col[2]] = uint16(port)
			}
		}
	}
	return out
}
