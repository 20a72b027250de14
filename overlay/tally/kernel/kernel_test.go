package kernel

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/overlay/tally"
)

// pair is a sandbox, and a namespace that has an address on its network and one outside.
type pair struct {
	*testing.T
	task, other *kerneltest.NS
	want        *Sandbox
}

func newPair(t *testing.T, tracked bool) pair {
	p := pair{t, kerneltest.NewNamespace(t), kerneltest.NewNamespace(t), &Sandbox{
		Subnets: []netip.Prefix{netip.MustParsePrefix("10.0.1.0/24")},
		Addrs:   []netip.Addr{netip.MustParseAddr("10.0.1.2")}, Tracked: tracked,
	}}
	kerneltest.Veth(t, 1500, kerneltest.End{NS: p.task, Name: "eth0", Addrs: []string{"10.0.1.2/24", "fd00::2/64"}},
		kerneltest.End{NS: p.other, Name: "eth0", Addrs: []string{"10.0.1.3/24", "fd00::3/64"}})
	p.must(Apply(t.Context(), &nft.Clocks{}, &Memo{}, p.task.Path, p.want))
	return p
}

func (p pair) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

// talk exchanges several datagrams between two ports.
func (p pair) talk(from, to *kerneltest.NS, addr string) {
	var server net.PacketConn
	var client net.Conn
	to.Do(func() (err error) { server, err = net.ListenPacket("udp", addr); return err })
	defer server.Close()
	from.Do(func() (err error) { client, err = net.Dial("udp", addr); return err })
	defer client.Close()
	limit, b := time.Now().Add(testwait.Limit), []byte{0}
	p.must(errors.Join(server.SetDeadline(limit), client.SetDeadline(limit)))
	for range 3 {
		_, err1 := client.Write(b)
		_, peer, err2 := server.ReadFrom(b)
		_, err3 := server.WriteTo(b, peer)
		_, err4 := client.Read(b)
		p.must(errors.Join(err1, err2, err3, err4))
	}
}

// knock connects to a closed port.
func knock(addr string) error {
	if _, err := net.DialTimeout("tcp", addr, testwait.Limit); !errors.Is(err, unix.ECONNREFUSED) {
		return fmt.Errorf("%s: %v, want a refusal", addr, err)
	}
	return nil
}

type where struct {
	place tally.Place
	peer  string
}

func (p pair) counts() map[where]uint64 {
	p.Helper()
	list, _, err := Read(&nft.Clocks{}, p.task.Path, time.Time{})
	p.must(err)
	got := map[where]uint64{}
	for _, c := range list {
		peer, _ := c.Peer.MarshalText()
		got[where{c.Place, string(peer)}] += c.Count
	}
	return got
}

func (p pair) counted(want map[where]uint64) {
	p.Helper()
	if got := p.counts(); !maps.Equal(got, want) {
		p.Errorf("counted %v, want %v", got, want)
	}
}

func TestKernelEachConnectionCountsOnce(t *testing.T) {
	for _, tracked := range []bool{false, true} {
		p := newPair(t, tracked)
		for _, c := range []struct {
			from, to *kerneltest.NS
			addr     string
		}{
			{p.other, p.task, "10.0.1.2:80"}, {p.other, p.task, "[fd00::2]:80"}, {p.task, p.other, "[fd00::3]:80"},
			{p.task, p.other, "10.0.1.3:80"}, {p.task, p.task, "127.0.0.1:80"}, {p.task, p.task, "10.0.1.2:80"},
		} {
			p.talk(c.from, c.to, c.addr)
			c.from.Do(func() error { return knock(c.addr) })
		}
		dry, changes := plan.Dry(t.Context())
		p.must(Apply(dry, &nft.Clocks{}, &Memo{}, p.task.Path, p.want))
		if len(changes.Lines()) > 0 {
			t.Errorf("counters are a difference: %v", changes.Lines())
		}
		p.want.Tracked = !tracked // the counters outlast this
		p.must(Apply(t.Context(), &nft.Clocks{}, &Memo{}, p.task.Path, p.want))
		p.counted(map[where]uint64{
			{tally.Inbound, "10.0.1.3"}: 2, {tally.Inbound, "fd00::3"}: 2, {tally.Outbound, "fd00::3"}: 2,
			{tally.SentSYN, "fd00::3"}: 1, {tally.GotReset, "fd00::3"}: 1,
			{tally.SentSYN, "10.0.1.3"}: 1, {tally.GotReset, "10.0.1.3"}: 1,
			{tally.SentSYN, "127.0.0.1"}: 1, {tally.GotReset, "127.0.0.1"}: 1,
			{tally.SentSYN, "10.0.1.2"}: 1, {tally.GotReset, "10.0.1.2"}: 1,
		})
	}
}

// In a burst, the kernel may also fail to allocate a counter. So the number of connections that fill a set varies.
func TestKernelFullSetsKeepTheSumAndTheMembers(t *testing.T) {
	p := newPair(t, false)
	var knocks uint64
	knockAt := func(host string, ports int) {
		p.other.Do(func() (err error) {
			for range ports {
				knocks++
				err = errors.Join(err, knock(fmt.Sprint(host, ":", knocks)))
			}
			return err
		})
	}
	named6, unnamed, named4 := where{tally.Inbound, "fd00::3"}, where{tally.Inbound, ""}, where{tally.Inbound, "10.0.1.3"}
	knockAt("[fd00::2]", maxAddresses+maxPorts)
	for got := p.counts(); got[named6] < maxAddresses || got[unnamed] < maxPorts; got = p.counts() {
		knockAt("[fd00::2]", 50)
	}
	knockAt("[fd00::2]", 5)
	for p.counts()[named4] == 0 {
		knockAt("10.0.1.2", 1)
	}
	const members = maxAddresses + maxPorts + 1
	uncounted := where{tally.Lost, ""}
	p.counted(map[where]uint64{named6: maxAddresses, unnamed: maxPorts, named4: 1, uncounted: knocks - members})
	for _, c := range []struct {
		idle time.Duration
		want int
	}{{-30 * time.Minute, 0}, {time.Minute, members}} {
		_, deleted, err := Read(&nft.Clocks{}, p.task.Path, time.Now().Add(c.idle))
		p.must(err)
		if len(deleted) != c.want {
			t.Errorf("idle since %v: %d deleted, want %d", c.idle, len(deleted), c.want)
		}
	}
	p.counted(map[where]uint64{uncounted: knocks - members})
}

// refuse makes the task count and drop UDP.
func (p pair) refuse(count func(*nft.Table) nft.Part) {
	t := nft.Table{Family: nft.INet, Name: "swarmnet_policy"}
	udp := nft.L4Proto(unix.IPPROTO_UDP)
	rules := []nft.Rule{rule(udp, count(&t)), rule(udp, nft.Drop())}
	t.Chains = append(t.Chains,
		nft.Chain{Name: "input", Base: &nft.Base{Type: "filter", Hook: unix.NF_INET_LOCAL_IN}, Rules: rules})
	p.must(with(&nft.Clocks{}, p.task.Path, func(c *nft.Conn) error {
		_, err := c.Ensure(p.Context(), &nft.Memo{}, t)
		return err
	}))
	p.other.Do(func() error {
		c, err := net.Dial("udp", "10.0.1.2:80")
		if err != nil {
			return err
		}
		defer c.Close()
		for i := 0; i < 3 && err == nil; i++ {
			_, err = c.Write(nil)
		}
		return errors.Join(err, knock("10.0.1.2:80")) // it arrives after them
	})
}

func TestKernelRepeatedPacketsAreOneRefusal(t *testing.T) {
	p := newPair(t, true)
	p.refuse(CountRefused)
	p.counted(map[where]uint64{{tally.Policy, "10.0.1.3"}: 1, {tally.Inbound, "10.0.1.3"}: 1})
}

func TestKernelSavedCountersLoad(t *testing.T) {
	for _, tracked := range []bool{false, true} {
		p := newPair(t, tracked)
		p.refuse(CountEmptyPorts)
		p.task.Saved(t)
	}
}

func TestKernelAnAbortedConnectionWasAnswered(t *testing.T) {
	for _, tracked := range []bool{false, true} {
		p := newPair(t, tracked)
		var listener net.Listener
		var client net.Conn
		p.other.Do(func() (err error) { listener, err = net.Listen("tcp", "10.0.1.3:80"); return err })
		p.task.Do(func() (err error) { client, err = net.Dial("tcp", "10.0.1.3:80"); return err })
		server, err := listener.Accept()
		p.must(err)
		p.must(errors.Join(server.(*net.TCPConn).SetLinger(0), server.Close(), listener.Close()))
		if _, err := client.Read([]byte{0}); !errors.Is(err, unix.ECONNRESET) {
			t.Fatalf("read: %v, want a reset", err)
		}
		client.Close()
		p.counted(map[where]uint64{{tally.SentSYN, "10.0.1.3"}: 1, {tally.GotAccept, "10.0.1.3"}: 1})
	}
}

func TestKernelAPortScanFillsOnlyItsSets(t *testing.T) {
	const ports = 3 * maxAddresses
	p := newPair(t, true)
	p.task.Do(func() (err error) {
		for port := range ports {
			err = errors.Join(err, knock(fmt.Sprint("10.0.1.3:", 1+port)))
		}
		return err
	})
	p.counted(map[where]uint64{
		{tally.SentSYN, "10.0.1.3"}: maxAddresses, {tally.GotReset, "10.0.1.3"}: maxAddresses,
		{tally.Lost, ""}: 2 * (ports - maxAddresses),
	})
}

func FuzzParse(f *testing.F) {
	f.Add(emptyPort+"4", "\x06\x00\x00\x00\x00\x50\x00\x00\x0a\x00\x00\x01\x0a\x00\x00\x02")
	f.Add(clients+"6", "\x06")
	f.Fuzz(func(t *testing.T, set, key string) {
		if c := parse(nft.Counter{Set: set, Key: key}, 1); c.Protocol == "" && c.Place != tally.Lost {
			t.Errorf("no protocol: %+v", c)
		}
	})
}
