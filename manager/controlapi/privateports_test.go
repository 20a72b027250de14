package controlapi_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/manager/state"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// specWithPorts returns a service with port 443 at each value of ip=. "" stands for all addresses.
func (c floatingCluster) specWithPorts(name, command string, ips ...string) *pb.ServiceSpec {
	spec := &pb.ServiceSpec{Name: name, Task: &pb.TaskSpec{Command: []string{command}}}
	for _, ip := range ips {
		ports, err := parse.Publish(strings.TrimSuffix("published=443,target=80,ip="+ip, ",ip="))
		c.wants("")(nil, err)
		spec.Ports = append(spec.Ports, wire.PortSpecToProto(ports[0]))
	}
	return spec
}

func (c floatingCluster) createWithPorts(name string, ips ...string) (*pb.Service, error) {
	return c.api.CreateService(c.t.Context(), &pb.CreateServiceRequest{Spec: c.specWithPorts(name, "v1", ips...)})
}

func (c floatingCluster) updateTo(spec *pb.ServiceSpec, mask ...string) (*pb.Service, error) {
	return c.api.UpdateService(c.t.Context(), &pb.UpdateServiceRequest{
		Ref: spec.GetName(), Spec: spec, UpdateMask: &fieldmaskpb.FieldMask{Paths: mask},
	})
}

func (c floatingCluster) hasPorts(name, want string) {
	c.t.Helper()
	if v, _ := c.s.ServiceByName(name); fmt.Sprint(v.Ports) != want || !slices.Equal(v.Ports, v.Spec.Ports) {
		c.t.Errorf("%s asks for %v and has %v, want %s", name, v.Spec.Ports, v.Ports, want)
	}
}

func TestServicesShareAPortOnRangesThatDoNotOverlap(t *testing.T) {
	c := newFloatingCluster(t)
	c.wants("")(c.createWithPorts("one", "100.64.0.0/10", "127.0.0.1"))
	c.wants("")(c.createWithPorts("two", "100.128.0.0/10", "127.0.0.2"))
	c.hasPorts("one", "[443:80/tcp on 100.64.0.0/10 443:80/tcp on 127.0.0.1]")
	for _, ip := range []string{"100.100.0.0/16", "100.0.0.0/9", "100.64.0.7,mode=host"} {
		c.wants("port 443/tcp is in use by service one on 100.64.0.0/10")(c.createWithPorts("three", ip))
	}
	c.wants("is in use by service")(c.createWithPorts("three", ""))
	c.wants("published twice")(c.createWithPorts("three", "10.0.0.0/8", "10.1.0.0/16"))
	c.wants("needs IPv6")(c.createWithPorts("three", "::1"))
	for want, port := range map[string]*pb.PortSpec{
		"needs an IP address":    {Target: 80, PrefixLen: 8},
		"length that fits":       {Target: 80, PrefixLen: 33, HostIp: ipBytes("10.0.0.0")},
		"no private range":       {Target: 80, PrefixLen: 1, HostIp: ipBytes("0.0.0.0")},
		"needs the routing mesh": {Target: 80, PrefixLen: 8, HostIp: ipBytes("10.0.0.0"), Mode: pb.PublishMode_PUBLISH_MODE_HOST},
	} {
		spec := c.specWithPorts("three", "v1")
		spec.Ports = append(spec.Ports, port)
		c.wants(want)(c.api.CreateService(t.Context(), &pb.CreateServiceRequest{Spec: spec}))
	}

	var backup bytes.Buffer
	c.wants("")(c.s.Snapshot().WriteTo(&backup))
	restored, err := state.Restore(&backup)
	c.wants("")(nil, err)
	c.s = restored
	c.hasPorts("one", "[443:80/tcp on 100.64.0.0/10 443:80/tcp on 127.0.0.1]")
}

func TestAPortWithoutItsPrefixLengthDoesNotBecomePublic(t *testing.T) {
	c := newFloatingCluster(t)
	created, err := c.createWithPorts("web", "100.64.0.0/10")
	c.wants("")(nil, err)
	created.GetSpec().GetPorts()[0].PrefixLen = 0
	c.wants("100.64.0.0")(c.updateTo(created.GetSpec()))
	c.hasPorts("web", "[443:80/tcp on 100.64.0.0/10]")
}

func TestRollbackOfTasksKeepsAPortPrivate(t *testing.T) {
	for _, updates := range [][][2]string{
		{{"v2", "127.0.0.1"}},
		{{"v2", ""}, {"v2", "127.0.0.1"}},
	} {
		c := newFloatingCluster(t)
		c.wants("")(c.createWithPorts("web", ""))
		for _, u := range updates {
			c.settle()
			c.wants("")(c.updateTo(c.specWithPorts("web", u[0], u[1])))
		}
		got, err := c.api.RollbackService(t.Context(), &pb.ObjectRef{Ref: "web"})
		if err != nil || got.GetSpec().GetTask().GetCommand()[0] != "v1" {
			t.Errorf("after %v: %v, %v", updates, got, err)
		}
		c.hasPorts("web", "[443:80/tcp on 127.0.0.1]")
	}
}

func TestRollbackThatOnlyOpensAPortIsRefused(t *testing.T) {
	c := newFloatingCluster(t)
	c.wants("")(c.createWithPorts("web", ""))
	c.wants("")(c.updateTo(c.specWithPorts("web", "v1", "127.0.0.1")))
	c.wants("would lose port 443:80/tcp on 127.0.0.1")(c.api.RollbackService(t.Context(), &pb.ObjectRef{Ref: "web"}))
	c.hasPorts("web", "[443:80/tcp on 127.0.0.1]")
}
