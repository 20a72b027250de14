package stack

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// meshCluster has an ingress network, and a node with a feature level.
func meshCluster(t *testing.T) *cluster {
	c, id := newCluster(t, pb.Control_ServiceDesc), model.NodeID(model.NewID())
	c.do(state.CreateNetwork{Network: model.Network{
		ID:   model.NetworkID(model.NewID()),
		Spec: model.NetworkSpec{Name: "ingress", Driver: model.DriverOverlay, Ingress: true},
	}})
	c.do(state.CreateNode{Node: model.Node{ID: id}})
	c.do(state.OpenSession{Node: id, Manager: id, NewEpoch: true, Description: model.NodeDescription{
		Hostname: "n1", FeatureLevel: version.FeatureLevel, Containerd: "2", VTEP: netip.MustParseAddr("192.0.2.1"),
	}})
	return c
}

// serve does what the node would do next.
func (c *cluster) serve() {
	for t := range c.View().Tasks() {
		status := model.TaskStatus{State: model.TaskRunning}
		switch {
		case t.Desired >= model.DesireShutdown:
			status.State = model.TaskShutdown
		case t.Desired == model.DesireReady:
			status.State = model.TaskPreparing
		}
		c.do(state.UpdateTaskStatus{Task: t.ID, Node: t.Node, Status: status})
	}
	for n := range c.View().Nodes() {
		c.do(state.Acknowledge{Node: n.ID, Epoch: n.Epoch, Revision: c.View().Revision()})
	}
}

// deployServing deploys with a working node, and returns the notes of the plan and its changes of services and ports.
func (c *cluster) deployServing(services string) (string, error) {
	const rest = "}\nvolumes: {db: }\nnetworks: {default: , closed: {internal: true}}"

	p, err := c.plan("services: {" + strings.ReplaceAll(services, "{X", "{image: x") + rest)
	if err != nil {
		return "", err
	}
	var mu sync.Mutex
	events := only(p.Notes, func(note string) bool { return strings.Contains(note, "ports") })
	done := make(chan error)
	go func() {
		quiet := func(string, string) {}
		done <- p.Deploy(c.t.Context(), Progress{
			Detach: true, Show: quiet, End: quiet, Note: func(string) {}, Warn: func(string) {},
			Begin: func(change Change) {
				mu.Lock()
				defer mu.Unlock()
				if change.Kind != kindNetwork {
					events = append(events, fmt.Sprint(change.Action, " ", change.Name))
				}
			},
		})
	}()
	for {
		select {
		case err := <-done:
			for range 5 {
				c.serve()
			}
			return strings.Join(events, "; "), err
		default:
			c.serve()
		}
	}
}

func TestTheOrderInWhichPortsMove(t *testing.T) {
	const (
		blue    = `blue: {X, ports: ["80:80"]}`
		green   = `green: {X, ports: ["80:80"]}`
		closes  = "the ports that pass from s_blue to s_green close until that runs: "
		inTurn  = "; remove s_blue; create s_green"
		policy  = "x-swarmnet: {allow-from: [192.0.2.0/24]}"
		renamed = "create s_green; move 80/tcp; remove s_blue"
	)
	for name, tc := range map[string]struct{ old, next, want string }{
		"handover": {blue, "blue: {X}, " + green, "create s_green; move 80/tcp"},
		"rename":   {blue, green, renamed},
		"swap": {blue + `, green: {X, ports: ["81:80", "82:82"]}`,
			`blue: {X, ports: ["81:80"]}, green: {X, ports: ["80:80", "82:82"]}`, "move 81/tcp; move 80/tcp"},
		"range": {`blue: {X, ports: ["80-89:80-89"]}`, `green: {X, ports: ["80-89:80-89"]}`,
			"create s_green; move 80-89/tcp; remove s_blue"},
		"the giver stops last": {blue, "blue: {X, deploy: {replicas: 0}}, " + green,
			"create s_green; move 80/tcp; update s_blue"},
		"its dependants follow it": {blue, "blue: {X, user: u}, job: {X, depends_on: [blue]}, " + green,
			"create s_green; move 80/tcp; update s_blue; create s_job"},
		"the taker needs the giver": {`blue: {X, ports: ["80:80"], deploy: {replicas: 2}}`,
			`blue: {X, hostname: h}, green: {X, ports: ["80:80"], depends_on: [blue]}`,
			"update s_blue; create s_green; move 80/tcp; update s_blue"},
		"a volume": {`blue: {X, ports: ["80:80"], volumes: [db:/d]}`, `green: {X, ports: ["80:80"], volumes: [db:/d]}`,
			closes + "s_blue must stop first" + inTurn},
		"a volume of a service that stays": {`blue: {X, ports: ["80:80"], volumes: [db:/d]}`,
			`blue: {X}, green: {X, ports: ["80:80"], volumes: [db:/d]}`,
			closes + "s_blue must stop before s_green starts; update s_blue; create s_green"},
		"an unreachable taker": {blue, `green: {X, ports: ["80:80"], networks: [closed]}`,
			closes + "the routing mesh cannot reach the tasks of service s_green: " +
				"give it an overlay network that is not internal, or another published port" + inTurn},
		"a policy stays": {`blue: {X, ` + policy + `, ports: ["80:80"]}`, `green: {X, ` + policy + `, ports: ["80:80"]}`, renamed},
		"a policy is lost": {`blue: {X, ` + policy + `, ports: ["80:80"]}`, green,
			"port 80/tcp comes from service s_blue, which has a network policy: give this one x-swarmnet.allow-from, too"},
	} {
		t.Run(name, func(t *testing.T) {
			c := meshCluster(t)
			if _, err := c.deployServing(tc.old); err != nil {
				t.Fatal(err)
			}
			got, err := c.deployServing(tc.next)
			if err != nil && strings.HasSuffix(err.Error(), tc.want) {
				return
			}
			if got != tc.want || err != nil {
				t.Fatalf("got %q (%v), want %q", got, err, tc.want)
			}
			if again, err := c.deployServing(tc.next); again != "" || err != nil {
				t.Errorf("a second deploy makes %q (%v)", again, err)
			}
		})
	}
}

// Changed lets the API poll, as when it waits for the last task on a network.
func (c *cluster) Changed() <-chan struct{} {
	now := make(chan struct{})
	close(now)
	return now
}
