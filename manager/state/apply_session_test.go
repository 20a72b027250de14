package state

import (
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestPortsThatANodeCannotPublish(t *testing.T) {
	s := populated(t)
	at := func(cmds ...Command) { s = apply(t, s, cmds...) }
	node := id[model.NodeID]("n2")
	bad := []model.DegradedPort{{Published: 80, Why: "port 80/tcp is held by nginx (pid 7)"}}
	is := func(what string, want []model.DegradedPort) {
		t.Helper()
		if n, _ := s.Node(node); !slices.Equal(n.Degraded, want) {
			t.Errorf("%s: %v, want %v", what, n.Degraded, want)
		}
	}
	at(ReportPorts{Node: node, Epoch: 1, Ports: bad})
	is("reported", bad)
	at(OpenSession{Node: node, Manager: node})
	is("in another session of the same start", bad)
	at(ReportPorts{Node: node})
	is("after a report of an earlier start", bad)
	at(ReportPorts{Node: node, Epoch: 1})
	is("free again", nil)
	at(ReportPorts{Node: node, Epoch: 1, Ports: bad}, OpenSession{Node: node, Manager: node, NewEpoch: true})
	is("after a new start", nil)
}
