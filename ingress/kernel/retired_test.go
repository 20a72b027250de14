package kernel

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
)

func backendsAt(places ...string) []ingress.Backend {
	return ordered.Map(places, func(place string) ingress.Backend {
		at := netip.MustParseAddrPort(place)
		return ingress.Backend{Addr: at.Addr(), Port: at.Port()}
	})
}

func TestRetiredPortsDrainInTheFabric(t *testing.T) {
	private := ingress.Port{Published: 82, HostIP: netip.MustParseAddr("192.0.2.1"), Backends: backendsAt("10.0.0.1:82")}
	open, _ := assignAliases([]ingress.Port{
		{Published: 80, Backends: backendsAt("10.0.0.1:80")},
		{Published: 81, Family: ingress.OnlyIPv4, Backends: backendsAt("10.0.0.1:81")},
		private,
	})
	before := slices.Clone(open)
	got := withRetiredPorts(open, []ingress.Port{
		{Published: 80, Draining: backendsAt("10.0.0.1:80", "10.0.0.2:80")},
		{Published: 81, Draining: backendsAt("10.0.0.2:81", "[fd00::2]:81")},
		{Published: 82, HostIP: private.HostIP, Draining: backendsAt("10.0.0.2:82")},
	})
	want := []string{
		"dnat to { 10.0.0.1:80 } draining { 10.0.0.2:80 }",
		"dnat to { 10.0.0.1:81 } draining { 10.0.0.2:81 }",
		"dnat to { 10.0.0.1:82 } draining { 10.0.0.2:82 }",
		"daddr :: tcp dport 81 reject draining { [fd00::2]:81 }",
	}
	if !slices.EqualFunc(got, want, func(p ingress.Port, end string) bool { return strings.HasSuffix(p.String(), end) }) {
		t.Errorf("got %q, want ports that end like %q", got, want)
	}
	if !slices.EqualFunc(open, before, ingress.Port.Equal) {
		t.Error("the argument was modified")
	}
	if ports := fallbackPorts(got); len(ports) > 0 {
		t.Errorf("IPVS would leave %v to nftables", ports)
	}
}

func TestUDPFlowsFollowTheirPort(t *testing.T) {
	at := netip.MustParseAddrPort
	mesh := ingress.Mesh{Tasks: []ingress.Task{{Addr: at("10.0.0.1:0").Addr()}, {Addr: at("10.0.0.2:0").Addr()}}}
	leading := func(service model.ServiceID, to string) []ingress.Port {
		return []ingress.Port{{Service: service, Protocol: model.UDP, Published: 53, Backends: backendsAt(to)}}
	}
	was := leading("blue", "10.0.0.1:53")
	flow := nl.Flow{Proto: unix.IPPROTO_UDP, Dst: at("169.254.77.2:53"), ReplySrc: at("10.0.0.1:53")}
	for change, ports := range map[string][]ingress.Port{
		"nothing": was, "service": leading("green", "10.0.0.2:53"), "target": leading("blue", "10.0.0.1:54"), "closed": nil,
	} {
		searches, _ := (&flowInput{ports: ports}).mayAddStaleFlows(&flowInput{ports: was})
		moves := movedFlowFilter(mesh, ports, ports)(flow)
		if want := change != "nothing"; searches != want || moves != want {
			t.Errorf("%s: the flows are searched: %t, and this one moves: %t", change, searches, moves)
		}
	}
}

// A handover brings a task into the mesh and makes it a backend in the same pass. The task's own node may lag.
func TestKernelHandoverFailsNoRequestOfASandbox(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	ports := web(model.PublishIngress)
	c.service("blue", "10.0.1.200", ports...)
	c.service("green", "10.0.1.201")
	serve(t, c.task("blue", "blue", 1, "app", "10.0.1.11"), "blue", 80)
	serve(t, c.task("green", "green", 1, "app", "10.0.1.12"), "green", 80)
	c.local("lan", 0, nil)
	client := c.guest("client", 0, "lan", "172.18.0.2")
	entry := c.nodes[0]
	port := entry.under.String() + ":8080"
	ask(t, client, "tcp", port)

	ctx, stop := context.WithCancel(t.Context())
	var inFlight sync.Mutex
	var requests sync.WaitGroup
	defer requests.Wait()
	defer stop()
	requests.Go(func() {
		for ctx.Err() == nil {
			inFlight.Lock()
			conn, err := dial(client, "tcp", ":0", port)
			if err == nil {
				_, _, err = say(conn)
				conn.Close()
			}
			inFlight.Unlock()
			if err != nil {
				t.Errorf("a request has failed: %v", err)
				return
			}
		}
	})
	giver, taker := c.set.Services["blue"], c.set.Services["green"]
	for range 20 {
		taker.Ports, giver.Ports, giver.Retired = ports, nil, ports
		c.set.Services[giver.ID], c.set.Services[taker.ID] = giver, taker
		entry.reconcile()
		if name, _ := ask(t, client, "tcp", port); name != string(taker.ID) {
			t.Fatalf("%s answers instead of %s", name, taker.ID)
		}
		// The request that is on its way must end before the giver leaves the mesh.
		inFlight.Lock()
		giver.Retired = nil
		c.set.Services[giver.ID] = giver
		entry.reconcile()
		inFlight.Unlock()
		giver, taker = taker, giver
	}
}
