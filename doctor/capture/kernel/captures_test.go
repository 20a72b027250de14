package kernel

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/doctor/capture"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// fixture is a capture of one task in a fresh namespace.
type fixture struct {
	Captures
	t    *testing.T
	ns   *kerneltest.NS
	path string
	q    *pb.CaptureQuestion
}

func begin(t *testing.T, filter *pb.CaptureFilter) *fixture {
	f := &fixture{t: t, ns: kerneltest.NewNamespace(t)}
	f.path, f.q = f.ns.Path, &pb.CaptureQuestion{Tasks: []string{"web"}, Filter: filter, MaxSize: 1 << 30}
	if refused := f.ask().GetRefused(); len(refused) > 0 {
		t.Fatal(refused)
	}
	return f
}

func (f *fixture) pathOf(string) (string, error) { return f.path, nil }

func (f *fixture) ask() *pb.CaptureAnswer {
	a, err := f.Answer(f.t.Context(), f.q, f.pathOf)
	if err != nil {
		f.t.Fatal(err)
	}
	return a
}

// send sends datagrams between two loopback addresses, and waits for each.
func (f *fixture) send(from, to, text string, count int) {
	addr := func(s string) *net.UDPAddr { return net.UDPAddrFromAddrPort(netip.MustParseAddrPort(s)) }
	f.ns.Do(func() error {
		server, err := net.ListenUDP("udp", addr(to))
		if err != nil {
			return err
		}
		defer server.Close()
		client, err := net.DialUDP("udp", addr(from), addr(to))
		if err != nil {
			return err
		}
		defer client.Close()
		for err = server.SetDeadline(testwait.Deadline()); count > 0 && err == nil; count-- {
			if _, err = client.Write([]byte(text)); err == nil {
				_, err = server.Read(make([]byte, 1))
			}
		}
		return err
	})
}

func TestKernelFilters(t *testing.T) {
	largest := &pb.CaptureFilter{}
	for i := range uint32(8) {
		largest.Ports = append(largest.Ports, 53+i, 73+i)
		largest.Addresses = append(largest.Addresses, fmt.Sprint("::", 8-i))
	}
	for want, filter := range map[string]*pb.CaptureFilter{
		"abcdef": nil,
		"abcd":   {Ports: []uint32{79, 80, 81}},
		"e":      {Ports: []uint32{53}},
		"ab":     {Addresses: []string{"127.0.1.9/23"}, Ports: []uint32{80}},
		"bf":     {Addresses: []string{"127.0.2.1", "::2"}},
		"abef":   {Addresses: []string{"0.0.0.0/0"}},
		"cd":     largest,
		"":       {Addresses: []string{"127.0.2.1"}, Ports: []uint32{53}},
	} {
		f, got := begin(t, filter), ""
		f.send("127.0.0.1:1000", "127.0.1.1:80", "a", 1)
		f.send("127.0.2.1:80", "127.0.0.1:1000", "b", 1)
		f.send("[::1]:1000", "[::1]:80", "c", 1)
		f.send("[::1]:80", "[::1]:1000", "d", 1)
		f.send("127.0.0.1:1000", "127.0.0.11:60", "e", 1)
		f.send("127.0.0.1:1000", "127.0.2.1:60", "f", 1)
		for _, p := range f.ask().GetPackets() {
			got += string(p.Data[len(p.Data)-1:])
		}
		if got != want {
			t.Errorf("%v: packets %q, want %q", filter, got, want)
		}
	}
}

func TestKernelEveryPacketIsDeliveredOrCounted(t *testing.T) {
	const sent, size, snap = 400, 50_000, 30_000
	f := begin(t, &pb.CaptureFilter{SnapLength: snap})
	f.send("127.0.0.1:1000", "127.0.0.1:80", strings.Repeat("x", size), sent)
	f.q.Tasks = nil
	var got, dropped int
	for more := true; more; {
		a := f.ask()
		got, dropped, more = got+len(a.Packets), dropped+int(a.Dropped["web"]), a.More
		if p := a.Packets[0]; len(p.Data) != sll2Length+snap || p.Length != sll2Length+28+size ||
			(len(a.Packets)-1)*snap > capture.MaxAnswer {
			t.Fatalf("%d packets with %d of %d octets", len(a.Packets), len(p.Data), p.Length)
		}
		f.send("127.0.0.1:1000", "127.0.0.1:80", "after the end", 1)
	}
	if got+dropped != sent || (got-1)*size > maxBuffers || len(f.running) > 0 {
		t.Errorf("%d delivered and %d dropped of %d; %d captures run", got, dropped, sent, len(f.running))
	}
}

func TestKernelACaptureFollowsItsSandboxButNotToTheHost(t *testing.T) {
	f := begin(t, nil)
	f.ns = kerneltest.NewNamespace(t)
	f.path = f.ns.Path
	f.ask()
	f.ask()
	f.send("127.0.0.1:1000", "127.0.0.1:80", "a", 1)
	if a := f.ask(); len(a.Packets) != 1 {
		t.Errorf("in the new namespace: %v", a)
	}
	host, err := netns.Current()
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	f.path = host.Path()
	f.ask()
	if a := f.ask(); a.Refused["web"] != ErrHostNetwork.Error() || len(a.Dropped) > 0 {
		t.Errorf("in the host's namespace: %v", a)
	}
}

func TestKernelCapturesAreLimited(t *testing.T) {
	f := begin(t, nil)
	for i := 1; i <= maxCaptures; i++ {
		f.q.Id = fmt.Sprint(i)
		if _, err := f.Answer(t.Context(), f.q, f.pathOf); (err != nil) != (i == maxCaptures) {
			t.Errorf("beside %d others: %v", i, err)
		}
	}
	if _, err := f.Answer(t.Context(), &pb.CaptureQuestion{Id: "1"}, f.pathOf); err != nil {
		t.Fatal(err)
	}
	f.ask()
}
