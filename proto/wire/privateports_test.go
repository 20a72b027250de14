package wire

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// An older node reads only the fields up to published_to, and opens no port without a number.
func TestAssignmentsHideAPrivatePortFromOlderNodes(t *testing.T) {
	ports := []model.PortSpec{
		{Published: 443, Target: 443},
		{Published: 8081, Target: 80, HostIP: netip.MustParseAddr("127.0.0.1"), PrefixLen: 32},
	}
	set := model.EmptyAssignmentSet()
	set.Services["web"] = model.Service{ID: "web", Ports: ports}
	m := AssignmentSetToProto(set)
	if sent := m.GetServices()[0].GetPorts(); sent[0].GetPublished() != 443 || sent[1].GetPublished() != 0 {
		t.Errorf("an older node gets %v", sent)
	}
	back, err := AssignmentSetFromProto(m)
	if got := back.Services["web"].Ports; err != nil || !slices.Equal(got, ports) {
		t.Errorf("a node gets %v, %v", got, err)
	}
}
