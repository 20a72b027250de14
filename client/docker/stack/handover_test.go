package stack

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const volumes = `
volumes:
  db: {}
  logs: {}
  two: {name: d2}
  slot: {name: "d{{.Task.Slot}}"}
  own: {name: "{{.Service.Name}}"}
  host: {name: "{{.Node.Hostname}}"}
  n1: {name: n1}
  nfs: {driver_opts: {type: nfs, device: ":/a", o: "addr=nas"}}
  same: {driver_opts: {type: nfs4, device: "nas:/a/"}}
  other: {driver_opts: {type: nfs, device: ":/a", o: "addr=other"}}`

func stackOf(name, keys string) string {
	return fmt.Sprintf("services: {%s: {image: x, %s}}", name, keys) + volumes
}

func clusterWithNode(t *testing.T) *cluster {
	c, id := newCluster(t, pb.Control_ServiceDesc), model.NodeID(model.NewID())
	c.do(state.CreateNode{Node: model.Node{ID: id}})
	c.do(state.OpenSession{Node: id, Manager: id, NewEpoch: true, Description: model.NodeDescription{
		Hostname: "n1", FeatureLevel: version.FeatureLevel, Containerd: "2", VTEP: netip.MustParseAddr("192.0.2.1"),
	}})
	return c
}

func (c *cluster) do(cmd state.Command) { _, _ = c.Propose(c.t.Context(), "", cmd) }

func (c *cluster) report(s model.TaskState) {
	for t := range c.View().Tasks() {
		c.do(state.UpdateTaskStatus{Task: t.ID, Node: t.Node, Status: model.TaskStatus{State: s}})
	}
}

func (c *cluster) loseNode() {
	n := slices.Collect(c.View().Nodes())[0]
	c.do(state.CloseSession{Node: n.ID, Epoch: n.Epoch, Manager: n.ID})
	n, _ = c.View().Node(n.ID)
	c.do(state.MarkNodeDown{Node: n.ID, Since: n.Status.Since})
}

func TestAWriterBesideALeftoverIsRefused(t *testing.T) {
	const v, part = "volumes: [db:/d]", "volumes: [{type: volume, source: db, target: /d, volume: {subpath: %s}}]"
	for _, tc := range []struct{ old, next, volume string }{
		{v, v, "s_db"},
		{v + ", deploy: {mode: global}", v + ", deploy: {mode: replicated-job}", "s_db"},
		{v, "volumes: [logs:/d]", ""},
		{v, "volumes: [db:/d:ro]", ""},
		{"volumes: [db:/d:ro]", v, ""},
		{v + ", deploy: {replicas: 0}", v, ""},
		{v, v + ", deploy: {replicas: 0}", ""},
		{"volumes: [/d, /a:/a]", "volumes: [/d, /a:/a]", ""},
		{"volumes: [slot:/d]", "volumes: [slot:/d]", "d1"},
		{"volumes: [slot:/d]", "volumes: [two:/d]", ""},
		{"volumes: [two:/d]", "volumes: [slot:/d], deploy: {replicas: 2}", "d2"},
		{"volumes: [own:/d]", "volumes: [own:/d]", ""},
		{"volumes: [n1:/d]", "volumes: [host:/d]", "n1"},
		{"volumes: [nfs:/d]", "volumes: [same:/d]", "s_same"},
		{"volumes: [nfs:/d]", "volumes: [other:/d]", ""},
		{fmt.Sprintf(part, "a"), fmt.Sprintf(part, "ab"), ""},
		{fmt.Sprintf(part, "a"), v, "s_db"},
		{v, fmt.Sprintf(part, "a"), "s_db"},
	} {
		c := clusterWithNode(t)
		c.keep = true
		c.deploy(stackOf("old", tc.old))
		_, err := c.plan(stackOf("next", tc.next))
		refused := strings.Contains(fmt.Sprint(err), "still writes to volume "+tc.volume+":")
		if tc.volume == "" && err != nil || tc.volume != "" && !refused {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}

func TestExistingWritersAndFinishedJobsRefuseNoDeploy(t *testing.T) {
	c := clusterWithNode(t)
	c.keep = true
	c.deploy(stackOf("job", "volumes: [db:/d], deploy: {mode: replicated-job}"))
	c.report(model.TaskComplete)
	c.deploy("services: {a: &s {image: x, volumes: [db:/d]}, b: *s}" + volumes)
	for _, keys := range []string{"volumes: [db:/d]", "volumes: [db:/d], user: other"} {
		if p, err := c.plan(stackOf("a", keys)); err != nil || !strings.Contains(fmt.Sprint(p.Warnings), "s_b") {
			t.Errorf("%s: %v, with the warnings %v", keys, err, p.Warnings)
		}
	}
}

func TestTheOldWriterStopsBeforeTheNewOneIsCreated(t *testing.T) {
	stop := func(c *cluster) { c.report(model.TaskShutdown) }
	remove := func(c *cluster) {
		c.keep = true
		c.do(state.RemoveService{ID: slices.Collect(c.View().Services())[0].ID})
	}
	for name, tc := range map[string]struct {
		before, meanwhile func(*cluster)
		want              string
	}{
		"pruned":           {func(*cluster) {}, stop, "<nil>"},
		"removed earlier":  {remove, stop, "<nil>"},
		"the node is lost": {func(*cluster) {}, (*cluster).loseNode, "on node n1, which is down"},
		"the node is away": {(*cluster).loseNode, nil, "on node n1, which is not reachable"},
	} {
		for _, keys := range []string{"volumes: [db:/d]", "volumes: [nfs:/d]"} {
			c, waited := clusterWithNode(t), false
			c.deploy(stackOf("old", keys))
			c.report(model.TaskRunning)
			tc.before(c)
			p, err := c.plan(stackOf("next", keys))
			created := func() bool { _, ok := c.View().ServiceByName("s_next"); return ok }
			if err == nil {
				err = p.Deploy(t.Context(), Progress{
					Detach: true, Begin: func(Change) {}, End: func(string, string) {}, Note: func(string) {},
					Show: func(string, string) {
						waited = !created()
						tc.meanwhile(c)
					},
				})
			}
			if !strings.Contains(fmt.Sprint(err), tc.want) || created() != (err == nil) || err == nil && !waited {
				t.Errorf("%s, %s: waited: %t, created: %t, %v", name, keys, waited, created(), err)
			}
			if tc.meanwhile == nil { // as the refusal advises
				remove(c)
				c.deploy(stackOf("next", keys))
			}
		}
	}
}
