package controlapi

import (
	"testing"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func TestStopSignalIsCheckedUnlessItIsStored(t *testing.T) {
	stored := &swarmnet.ServiceSpec{Task: swarmnet.TaskSpec{StopSignal: "nope"}}
	for _, c := range []struct {
		signal string
		old    *swarmnet.ServiceSpec
		ok     bool
	}{{"", nil, true}, {"sigquit", nil, true}, {"nope", nil, false}, {"nope", stored, true}, {"65", stored, false}} {
		_, err := serviceSpec(state.New(), &pb.ServiceSpec{Task: &pb.TaskSpec{StopSignal: c.signal}}, c.old)
		if (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestImageIsCheckedUnlessItIsStored(t *testing.T) {
	stored := &swarmnet.ServiceSpec{Task: swarmnet.TaskSpec{Container: &swarmnet.Container{Image: "shop-:1"}}}
	for _, c := range []struct {
		image string
		old   *swarmnet.ServiceSpec
		ok    bool
	}{{"MyHost/app", nil, true}, {"shop-:1", nil, false}, {"shop-:1", stored, true}, {"a..b", stored, false}} {
		spec := swarmnet.ServiceSpec{Task: swarmnet.TaskSpec{Container: &swarmnet.Container{Image: c.image}}}
		if _, err := serviceSpec(state.New(), wire.ServiceSpecToProto(spec), c.old); (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
