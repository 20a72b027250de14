package controlapi_test

import (
	"strings"
	"testing"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// High ports take more bytes than low ones.
func TestOnlyTheNamesOfPortsCountForTheSizeOfASpec(t *testing.T) {
	c := newSecretCluster(t)
	spec := func(count uint32, name string) *pb.ServiceSpec {
		s := &pb.ServiceSpec{Name: "media", Task: &pb.TaskSpec{Command: []string{"true"}}}
		for n := uint32(50000); n < 50000+count; n++ {
			s.Ports = append(s.Ports, &pb.PortSpec{
				Name: name, Protocol: pb.Protocol_PROTOCOL_UDP, Mode: pb.PublishMode_PUBLISH_MODE_HOST, Published: n, Target: n,
			})
		}
		return s
	}
	create := func(s *pb.ServiceSpec) (*pb.Service, error) {
		return c.api.CreateService(t.Context(), &pb.CreateServiceRequest{Spec: s})
	}
	c.wants("published ports are too many")(create(spec(10_241, "")))
	c.wants("keep large settings elsewhere")(create(spec(10_240, strings.Repeat("n", 13))))
	c.wants("")(create(spec(10_240, "")))
	// Without a mask, each port is matched with a current one.
	c.wants("")(c.api.UpdateService(t.Context(), &pb.UpdateServiceRequest{Ref: "media", Spec: spec(10_239, "")}))
}
