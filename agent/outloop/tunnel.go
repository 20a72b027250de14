package outloop

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/util/inet"
	"github.com/swarmnet/swarmnet/overlay/gossip/member"
	"github.com/swarmnet/swarmnet/overlay/outbound"
)

// tunnel has the sockets in the tunnel's namespace.
type tunnel struct {
	path    string
	conn    *nl.Conn
	gossip  io.Closer
	icmp    *net.IPConn
	opened  time.Time // of icmp
	reading sync.WaitGroup
}

// follow opens the namespace, and again if it was replaced.
func (t *tunnel) follow(path string) (err error) {
	if t.conn == nil || !netns.Same(t.conn.NS().Path(), path) {
		t.close()
		t.path = path
		t.conn, err = nl.Open(path)
	}
	return err
}

func (t *tunnel) close() {
	if t.gossip != nil {
		t.gossip.Close()
	}
	if t.icmp != nil {
		t.icmp.Close()
	}
	if t.conn != nil {
		t.conn.Close()
	}
	t.reading.Wait()
	t.conn, t.gossip, t.icmp = nil, nil, nil
}

// lend lets gossip listen in the namespace.
func (t *tunnel) lend(m *member.Member) (err error) {
	if path := t.path; t.gossip == nil {
		t.gossip, err = m.ListenInTunnel(func(open func() error) error { return netns.Do(path, open) })
	}
	return err
}

// ping sends echo requests. Kernels answer them, so the daemons of relays and peers need not run.
func (t *tunnel) ping(to []netip.Addr, answered func(netip.Addr, time.Duration)) error {
	if t.icmp == nil {
		err := t.conn.NS().Do(func() (err error) { t.icmp, err = net.ListenIP("ip4:icmp", nil); return err })
		if err != nil {
			return err
		}
		t.opened = time.Now()
		t.reading.Go(func() { t.read(answered) })
	}
	err := t.icmp.SetWriteDeadline(time.Now().Add(outbound.Tick))
	now := t.milliseconds()
	request := inet.Echo4.Request(uint16(now>>16), uint16(now)) // id and sequence number hold the time
	for _, a := range to {
		_, _ = t.icmp.WriteToIP(request, &net.IPAddr{IP: a.AsSlice()}) // an error is a loss like any other
	}
	return err
}

func (t *tunnel) milliseconds() uint32 { return uint32(time.Since(t.opened).Milliseconds()) }

func (t *tunnel) read(answered func(netip.Addr, time.Duration)) {
	for buf := make([]byte, 128); ; {
		n, from, err := t.icmp.ReadFromIP(buf)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		id, seq, ok := inet.Echo4.Reply(buf[:n])
		took := time.Duration(t.milliseconds()-(uint32(id)<<16|uint32(seq))) * time.Millisecond
		if ok && err == nil && took < time.Minute { // the socket also gets the answers to other programs
			answered(netip.AddrFrom4([4]byte(from.IP.To4())), took)
		}
	}
}
