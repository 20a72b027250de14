package cli

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func TestSettingsDoNotReachAnOlderServer(t *testing.T) {
	const (
		oldCluster = "the cluster has feature level 10, and version"
		oldDaemon  = "the swarmnet of node n1 has feature level 10, and version"
	)
	for _, c := range []struct {
		level   uint32
		line    string
		refusal string
	}{
		{10, "network create -d overlay new", oldCluster},
		{10, "service create -d --name new -- sleep 1", oldCluster},
		{10, "service scale -d web=2", oldCluster},
		{10, "run -d -- sleep 1", oldDaemon},
		{10, "cluster init", oldDaemon},
		{10, "service ls", ""},
		{10, "network rm idle", ""},
		{10, "service update -d --publish-take 81:80 web", oldCluster},
		{11, "service create -d --name new -p ip=0.0.0.0,target=80 -- sleep 1", ""},
		{11, "run -d -p 0.0.0.0:81:80 -- sleep 1", ""},
	} {
		f := someMember()
		f.cluster.level = c.level
		got := newSession(t, f).run(strings.Fields(c.line), "")
		isRefused := strings.Contains(got, c.refusal) && strings.Count(got, "\n") == 2 && strings.Contains(got, "\nstatus ")
		if c.refusal != "" && !isRefused || c.refusal == "" && strings.Contains(got, "\nstatus ") {
			t.Errorf("at level %d, `%s` gives\n%s\nwant the refusal %q", c.level, c.line, got, c.refusal)
		}
	}
}

func TestClusterInfoSaysThatTheDaemonIsTooOld(t *testing.T) {
	f := someMember()
	f.cluster.level = 9
	got := newSession(t, f).run([]string{"cluster", "info"}, "")
	if !strings.Contains(got, "the swarmnet of node n1 has feature level 9") {
		t.Errorf("it prints\n%s", got)
	}
}

func TestNodeListNamesANodeThatIsTooOld(t *testing.T) {
	f := someMember()
	old := model.NodeDescription{Hostname: "n2", Version: "v0.1", FeatureLevel: 9}
	f.cluster.otherNodes = []*pb.Node{
		wire.NodeToProto(model.Node{ID: "node2", Description: old}),
		wire.NodeToProto(model.Node{ID: "node3"}), // it has just joined
	}
	got := newSession(t, f).run([]string{"node", "ls"}, "")
	if !strings.Contains(got, "Warning: the swarmnet of node n2 has feature level 9") || strings.Count(got, "Warning") != 1 {
		t.Errorf("it prints\n%s", got)
	}
}
