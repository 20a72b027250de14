package controlapi_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// newClusterForNotes has a dual-stack node, the networks app, dual and lan, and a service Other without a network.
func newClusterForNotes(t *testing.T) floatingCluster {
	c := newFloatingCluster(t)
	lan := netip.MustParsePrefix("172.20.0.0/24")
	for _, name := range []string{"new", "idle", "third"} {
		d := model.NodeDescription{Hostname: name, FeatureLevel: version.FeatureLevel, LeastForPorts: true}
		if name == "new" {
			d.VTEP, d.Routes = netip.MustParseAddr("192.0.2.1"), []netip.Prefix{lan, netip.MustParsePrefix("2001:db8::/64")}
		}
		c.apply(state.OpenSession{Node: nodeID(name), Manager: nodeID("new"), Description: d})
	}
	for _, n := range []model.NetworkSpec{
		{Name: "app"}, {Name: "dual", IPv6: true}, {Name: "lan", IPAM: []model.IPAMConfig{{Subnet: lan}}},
	} {
		n.Driver = model.DriverOverlay
		c.wants("")(c.api.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: wire.NetworkSpecToProto(n)}))
	}
	c.wants("")(c.createWithPorts("Other"))
	return c
}

// hasNote checks that an answer has one note with a text, or no note for an empty text.
func hasNote(t *testing.T, m *pb.Service, err error, want string) {
	t.Helper()
	notes := m.GetStatus().GetNotes()
	if err != nil || len(notes) != min(len(want), 1) || want != "" && !strings.Contains(notes[0], want) {
		t.Errorf("the notes are %q, %v; want %q", notes, err, want)
	}
}

func TestNotesOfANewService(t *testing.T) {
	for name, tc := range map[string]struct {
		network, from  string
		ips            []string
		balance        model.Balance
		want, inDeploy string
	}{
		"healthy":           {network: "app", ips: []string{"0.0.0.0"}},
		"address of a node": {network: "app", ips: []string{"192.0.2.1"}},
		"other address":     {network: "app", ips: []string{"192.0.2.7"}, want: "192.0.2.7 is no floating IP"},
		"IPv4 network":      {network: "app", ips: []string{""}, want: "refuse IPv6 clients, because network app"},
		"IPv4 ingress":      {network: "dual", ips: []string{""}, want: "network ingress", inDeploy: "network ingress"},
		"clash":             {network: "lan", want: "overlaps the host route", inDeploy: "overlaps the host route"},
		"only itself":       {from: "s_web", want: "accepts only its own tasks"},
		"later in stack":    {from: "s_api", want: "s_api, which does not exist yet"},
		"unknown client":    {from: "api", want: "does not exist yet", inDeploy: "does not exist yet"},
		"distant client":    {network: "app", from: "other", want: "shares no network", inDeploy: "shares no network"},
		"range":             {from: "10.1.0.0/16", ips: []string{"0.0.0.0"}},
		"least connections": {
			network: "app", ips: []string{"0.0.0.0"}, balance: model.BalanceLeastConnections,
			want: "ports only", inDeploy: "ports only",
		},
	} {
		t.Run(name, func(t *testing.T) {
			for inDeploy, want := range map[bool]string{false: tc.want, true: tc.inDeploy} {
				c := newClusterForNotes(t)
				spec := c.specWithPorts("s_web", "v1", tc.ips...)
				spec.Labels = map[string]string{"com.docker.stack.namespace": "s"}
				spec.AllowFrom, spec.Balance = strings.Fields(tc.from), pb.Balance(tc.balance)
				for _, p := range spec.Ports {
					if len(p.HostIp) > 0 && p.HostIp[0] != 0 {
						p.PrefixLen = 32
					}
				}
				if tc.network != "" {
					spec.Networks = []*pb.NetworkAttachment{{Network: tc.network}}
				}
				m, err := c.api.CreateService(t.Context(), &pb.CreateServiceRequest{Spec: spec, InDeploy: inDeploy})
				hasNote(t, m, err, want)
			}
		})
	}
}

func TestOnlyTheChangeThatCausesANoteGetsIt(t *testing.T) {
	const closed = "the published ports of web accept no client"
	c := newClusterForNotes(t)
	spec := c.specWithPorts("web", "v1", "0.0.0.0")
	spec.AllowFrom = []string{"10.1.0.0/16"}
	c.wants("")(c.api.CreateService(t.Context(), &pb.CreateServiceRequest{Spec: spec}))

	spec.AllowFrom = []string{"web"}
	m, err := c.updateTo(spec, "allow_from")
	if notes := strings.Join(m.GetStatus().GetNotes(), "\n"); err != nil || !strings.Contains(notes, closed) {
		t.Errorf("the notes of the update are %q, %v", notes, err)
	}
	spec.Replicas = 2
	m, err = c.updateTo(spec, "replicas")
	hasNote(t, m, err, "")

	c.settle()
	spec.AllowFrom = []string{"web", "10.1.0.0/16"}
	m, err = c.updateTo(spec, "allow_from")
	hasNote(t, m, err, "")
	m, err = c.api.RollbackService(t.Context(), &pb.ObjectRef{Ref: "web"})
	if notes := strings.Join(m.GetStatus().GetNotes(), "\n"); err != nil || !strings.Contains(notes, closed) {
		t.Errorf("the notes of the rollback are %q, %v", notes, err)
	}
}
