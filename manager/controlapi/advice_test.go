package controlapi_test

import (
	"testing"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestRefusalsNameTheCommandThatHelps(t *testing.T) {
	c := newPortsCluster(t)
	create := func(spec *pb.ServiceSpec) (any, error) {
		return c.api.CreateService(t.Context(), &pb.CreateServiceRequest{Spec: spec})
	}
	c.create(c.spec("blue", "app", "80:80"))
	c.wants("`swarmnet service update --publish-take`")(create(c.spec("green", "app", "80:80")))
	external := &pb.ServiceSpec{
		Name: "ext", Mode: pb.ServiceMode_SERVICE_MODE_EXTERNAL, Networks: []*pb.NetworkAttachment{{Network: "app"}},
	}
	c.wants("run `swarmnet network update --attachable app`")(create(external))
}
