package controlapi_test

import (
	"slices"
	"strings"
	"testing"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (c portsCluster) specWithBind(name, source string) *pb.ServiceSpec {
	spec := c.spec(name, "app")
	spec.Task.Mounts = []*pb.Mount{{Type: pb.MountType_MOUNT_TYPE_BIND, Source: source, Target: "/data", ReadOnly: true}}
	return spec
}

func TestMountSourcesSelectThePathsAboveAndBelow(t *testing.T) {
	c := newPortsCluster(t)
	c.create(c.specWithBind("root", "/"), c.specWithBind("srv", "/srv"), c.specWithBind("db", "/srv/db"),
		c.specWithBind("db2", "/srv/db2"), c.specWithBind("wal", "/srv/db/wal"))
	for source, want := range map[string]string{
		"/srv/db/": "db root srv wal", "/srv/d": "root srv", "/": "db db2 root srv wal", "srv": "",
	} {
		list, err := c.api.ListServices(t.Context(), &pb.ListServicesRequest{AnyOf: &pb.Selector{MountSources: []string{source}}})
		var names []string
		for _, s := range list.GetServices() {
			names = append(names, s.GetSpec().GetName())
		}
		slices.Sort(names)
		if got := strings.Join(names, " "); err != nil || got != want {
			t.Errorf("%s selects %q, want %q: %v", source, got, want, err)
		}
	}
}

func TestLongPathsAndLargeSelectorsAreRefused(t *testing.T) {
	c := newPortsCluster(t)
	list := func(anyOf *pb.Selector) (any, error) {
		return c.api.ListServices(t.Context(), &pb.ListServicesRequest{AnyOf: anyOf})
	}
	create := func(source string) (any, error) {
		return c.api.CreateService(t.Context(), &pb.CreateServiceRequest{Spec: c.specWithBind("deep", source)})
	}
	longest := strings.Repeat("/a", 2048)
	c.wants("")(list(&pb.Selector{MountSources: []string{longest}}))
	c.wants("path of a mount are too many: at most 4096")(list(&pb.Selector{MountSources: []string{longest + "a"}}))
	c.wants("1025 labels are too many")(list(&pb.Selector{Labels: make([]string, 1025)}))
	c.wants("4097 subnets are too many")(list(&pb.Selector{Subnets: slices.Repeat([]string{"10.0.0.0/8"}, 4097)}))
	c.wants("path of a mount are too many: at most 4096")(create(longest + "a"))
	c.wants("")(create(longest[:4000]))
}
