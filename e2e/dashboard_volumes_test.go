package e2e

import (
	"cmp"
	"context"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// TestE2EDashboardOfVolumes shows the volume of a real node to the role read-only.
func TestE2EDashboardOfVolumes(t *testing.T) {
	slow(t)
	c, cert := hosts(t, 1), t.TempDir()+"/rob"
	c.must("n1", "cluster", "init")
	c.must("n1", "cluster", "admin-cert", "--name", "rob", "--role", "read-only", "-o", cert)
	url, _ := c.dashboard("n1", "--host", "192.0.2.1:4747", "--cert-path", cert)
	b := c.browser("n1")
	b.open(url)
	c.must("n1", "volume", "create", "data")
	b.shows("#volumes", "data empty n1")
	b.click(".measure")
	b.shows("#volumes", `data empty n1 .*\d k?B`)
	c.must("n1", "volume", "rm", "data")
	b.await(`!$("#volumes")`)
}

// TestE2EDashboardOfManyVolumes begins without volumes, and then has 10,000.
func TestE2EDashboardOfManyVolumes(t *testing.T) {
	slow(t)
	c, b := loneBrowser(t)
	m := withServices("db", "backup", "logs")
	m.nodes.Nodes, m.history = newLargeCluster().nodes.Nodes[:2], make(chan *pb.Event, 1000)
	m.nodes.Managers = []*pb.ManagerStatus{{Node: m.nodes.Nodes[0].GetId(), Leader: true, Reachable: true}}
	m.history <- &pb.Event{Kind: "network", Name: "first", Action: "create", At: timestamppb.Now()}
	b.open(c.dashboardOf(m))
	b.shows("#events", "first")
	b.await(`!$("#volumes") && !$("#outage")`)

	before := c.loopbackBytes("n1")
	m.volumes.Store(manyVolumes(m.nodes.Nodes))
	for i := range uint64(300) {
		m.history <- &pb.Event{Kind: "volume", Severity: "routine", Revision: i + 1}
	}
	m.history <- &pb.Event{Kind: "network", Name: "last", Action: "create", At: timestamppb.Now(), Revision: 301}
	b.shows("#events", `^Events \S+ network last created \S+ network first created$`)
	b.shows("#volumes", `^Volumes 10,000 .* uploads diverged .* pgdata current host-1 backup db in use by db.1`)
	size := c.loopbackBytes("n1") - before
	t.Log(size, "bytes for the volumes")
	if size > 50_000 {
		t.Error("the page gets too much")
	}
	b.await(`$$("#volumes tbody tr").length == 10 && !$(".size")`)
	b.click(".measure")
	b.shows("#volumes", `db.1 41.2 MB .* unknown`)
	b.screen(1360, 1300, "light")
	b.picture("volumes")

	b.press("/", "Work-9999 host-2")
	b.shows("#volumes", `^Volumes 1 of 10,000 .* by <img src=x>`)
	b.press("Escape")
	b.click("#services a")
	b.shows("#details .volumes", `Size pgdata current host-1 in use by db.1 41.2 MB$`)
	b.click("#details .volumes a")
	b.shows("#details", `^node .* pgdata current backup db .* other 4,750`)
	b.screen(1360, 1040, "dark")
	b.picture("volumes-dark")
	b.screen(390, 1100, "light")
	b.fits()
}

func manyVolumes(nodes []*pb.Node) *pb.ListClusterVolumesResponse {
	r := &pb.ListClusterVolumesResponse{}
	add := func(name, state, writer string, services ...string) {
		i := len(r.Volumes) % len(nodes)
		report := &pb.VolumeReport{Name: name, Writer: writer, Writing: services != nil, Written: timestamppb.Now()}
		r.Volumes = append(r.Volumes, &pb.ClusterVolume{
			Copy:     &pb.VolumeCopy{Id: name + "@" + nodes[i].GetId(), Node: nodes[i].GetId(), Report: report},
			NodeName: fmt.Sprint("host-", i+1), State: state, Services: services,
		})
	}
	add("pgdata", "current", "db.1", "backup", "db")
	add("pgdata", "outdated", "db.1")
	add("uploads", "diverged", "import")
	add("uploads", "diverged", "web.1")
	add("spool", "per-node", "logs", "logs")
	add("spool", "per-node", "logs", "logs")
	for len(r.Volumes) < 9999 {
		add(fmt.Sprintf("work-%04d", len(r.Volumes)), "current", "build")
	}
	add("work-9999", "current", "<img src=x>")
	return r
}

// ListClusterVolumes has sizes only from host-1.
func (c *fakeManagers) ListClusterVolumes(_ context.Context, req *pb.ListClusterVolumesRequest) (
	*pb.ListClusterVolumesResponse, error,
) {
	r := proto.CloneOf(cmp.Or(c.volumes.Load(), &pb.ListClusterVolumesResponse{}))
	for i, v := range r.GetVolumes() {
		if req.GetSizes() && v.GetNodeName() == "host-1" {
			v.Size = &pb.VolumeSize{Bytes: 41_234_567 / uint64(i*i+1)}
		}
	}
	return r, nil
}
