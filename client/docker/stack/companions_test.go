package stack

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// clusterOfNodes returns a cluster that records its volumes, with the nodes n0, n1 and so on.
func clusterOfNodes(t *testing.T, count int) (c *cluster, nodes []model.NodeID) {
	c = newCluster(t, pb.Control_ServiceDesc)
	for i := range count {
		id := model.NodeID(model.DeriveID("node", fmt.Sprint(i)))
		nodes = append(nodes, id)
		c.do(state.CreateNode{Node: model.Node{ID: id}})
		c.do(state.OpenSession{Node: id, Manager: id, NewEpoch: true, Description: model.NodeDescription{
			Hostname: fmt.Sprint("n", i), FeatureLevel: version.FeatureLevel, Containerd: "2",
			VTEP: netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)}),
		}})
	}
	return c, nodes
}

// stackOfSharers returns a stack whose services have a volume of their own, and further keys and volumes.
func stackOfSharers(count int, more func() (keys, volumes string)) string {
	services, declared := "services:\n", "volumes:\n  a: {}\n  b: {}\n"
	for i := range count {
		keys, volumes := more()
		services += fmt.Sprintf("  s%d: {image: x, %s volumes: [%s own%[1]d:/own]}\n", i, keys, volumes)
		declared += fmt.Sprintf("  own%d: {}\n", i)
	}
	return services + declared
}

func onOneVolume(count int) string {
	return stackOfSharers(count, func() (string, string) { return "", "a:/a," })
}

// countingConn adds up the sizes of requests.
type countingConn struct {
	grpc.ClientConnInterface
	bytes *atomic.Int64
}

func (c countingConn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	c.bytes.Add(int64(proto.Size(in.(proto.Message))))
	return c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
}

func TestTheRequestsOfADeployDoNotGrowWithItsStack(t *testing.T) {
	bytesForEach := func(services int) int {
		c, _ := clusterOfNodes(t, 1)
		conn, _ := c.client.Dial(t.Context())
		counting := countingConn{conn, new(atomic.Int64)}
		c.client.Dial = func(context.Context) (grpc.ClientConnInterface, error) { return counting, nil }
		c.deploy(onOneVolume(services))
		return int(counting.bytes.Load()) / services
	}
	if few, many := bytesForEach(10), bytesForEach(40); many > few*5/4 {
		t.Errorf("a service takes %d bytes as one of 10, and %d as one of 40", few, many)
	}
}

// The count of allocations includes those of the manager, which is in this process.
func TestTheCheckOfAServiceDoesNotGrowWithItsStack(t *testing.T) {
	allocationsForEach := func(services int) int {
		c, _ := clusterOfNodes(t, 1)
		return int(testing.AllocsPerRun(1, func() {
			if _, err := c.plan(onOneVolume(services)); err != nil {
				t.Fatal(err)
			}
		})) / services
	}
	if few, many := allocationsForEach(20), allocationsForEach(120); many > few*5/4 {
		t.Errorf("a service takes %d allocations as one of 20, and %d as one of 120", few, many)
	}
}

// Whichever service is stored first, it gets the node that it would get with the whole stack as its companions.
func TestFewCompanionsChooseTheSameNodeAsAll(t *testing.T) {
	const services, nodeCount = 16, 4
	for _, seed := range seeds.Take(t, 18) {
		r := rand.New(rand.NewPCG(seed, 0))
		pick := func(words ...string) string { return words[r.IntN(len(words))] }
		c, nodes := clusterOfNodes(t, nodeCount)
		spared := r.IntN(nodeCount) // so that the constraints never exclude each other
		text := stackOfSharers(services, func() (keys, volumes string) {
			if avoided := r.IntN(5 * nodeCount); avoided < nodeCount && avoided != spared {
				keys = fmt.Sprintf("deploy: {placement: {constraints: [node.hostname!=n%d]}},", avoided)
			} else if r.IntN(4) == 0 {
				keys = "deploy: {replicas: 2, labels: {swarmnet.per-node-volumes: 'true'}},"
			}
			return keys, pick("a:/a,", "a:/a,", "a:/a,", "a:/a,", "a:/a:ro,", "b:/b,", "b:/b,", "a:/a, b:/b,")
		})
		own := fmt.Sprint("s_own", r.IntN(services))
		switch seed % 3 {
		case 1: // it is left from an earlier deploy
			n, _ := c.View().Node(nodes[spared])
			reports := []model.VolumeReport{{Name: own, HasData: true}}
			c.do(state.ReportVolumes{Node: n.ID, Epoch: n.Epoch, Reports: reports, Complete: true})
		case 2: // a service without tasks mounts it, too
			c.keep = true
			c.deploy(fmt.Sprintf("services: {old: {image: x, volumes: [%s:/d:ro], deploy: {replicas: 0, "+
				"placement: {constraints: [node.hostname==n%d]}}}}\nvolumes: {%[1]s: {}}", own[2:], spared))
		}
		p, err := c.plan(text)
		if err != nil {
			t.Fatal(err)
		}
		index := p.indexCompanions()
		for _, s := range p.services {
			others := only(p.services, func(o *service) bool { return o != s })
			few, _ := ordered.Convert(index.of(s), wire.ServiceSpecFromProto)
			got, want := c.firstNode(s, few), c.firstNode(s, ordered.Map(others, (*service).asCompanion))
			lacksNode := want == "" && !s.Spec.SpreadsVolumes()
			if got != want || lacksNode {
				t.Fatalf("seed %d: %s gets node %q, want %q, in\n%s", seed, s.Spec.Name, got, want, text)
			}
		}
	}
}

// firstNode returns the name of the node that the managers would reserve for a new service, or "".
func (c *cluster) firstNode(s *service, companions []model.ServiceSpec) string {
	spec := s.Spec
	spec.Networks = nil // they do not exist yet
	created := model.Service{ID: model.ServiceID(model.DeriveID(spec.Name)), Spec: spec}
	decision, _ := scheduler.PlanFirstUse(state.NewDraft(c.View(), time.Now()), created, companions).(state.DecideVolumes)
	n, _ := c.View().Node(decision.Node)
	return n.Description.Hostname
}
