package controlapi

import (
	"testing"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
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
