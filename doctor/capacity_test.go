package doctor

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/ipam"
)

func TestLimitsAreNamedBeforeTheyAreReached(t *testing.T) {
	near, nodes := Use{800, 1000}, make([]Path, 999)
	for cure, f := range map[string]Facts{
		"ipv4.neigh.default.gc_thresh3=4000 net.ipv4.neigh.default.gc_thresh2=2000": {Capacity: Capacity{ARP: near}},

		"ipv6.neigh.default.gc_thresh3=4000": {Capacity: Capacity{NDP: near}},
		"fs.inotify.max_user_instances=512":  {Capacity: Capacity{Inotify: Use{103, 128}}},
		"kernel.pid_max=4194304":             {Capacity: Capacity{PIDs: Use{1900000, 2000000}}},
		"kernel.threads-max=4000":            {Capacity: Capacity{Threads: near}},
		"more nodes or more networks":        {Capacity: Capacity{BridgePorts: near}},
		"--subnet-add auto ingress":          {Capacity: Capacity{Ingress: near}},
		"--subnet-add auto6 app":             {Rooms: map[string]ipam.Room{"app": {Used: 9, Free: 1, IPv6: true}}},
		"nf_conntrack_max=503496":            {Nodes: nodes, Conntrack: Conntrack{Limit: 65536}},
		"net.core.rmem_max=2097152":          {Nodes: nodes, Capacity: Capacity{ReceiveBuffer: 212992}},
	} {
		if got := capacity(f); len(got) != 1 || got[0].Verdict != Note || !strings.Contains(got[0].Cure, cure) {
			t.Errorf("want a note with %s, got %+v", cure, got)
		}
	}
	usual := Facts{Nodes: nodes[:50], Conntrack: Conntrack{Limit: 65536}}
	usual.Capacity = Capacity{Inotify: Use{102, 128}, ReceiveBuffer: 212992}
	want := Finding{"capacity", OK, "102 of 128 inotify instances", ""}
	if got := capacity(usual); len(got) != 1 || got[0] != want {
		t.Errorf("%+v", got)
	}
}
