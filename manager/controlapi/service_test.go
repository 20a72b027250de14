package controlapi

import (
	"testing"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func TestStopSignalIsCheckedUnlessItIsStored(t *testing.T) {
	stored := &model.ServiceSpec{Task: model.TaskSpec{StopSignal: "nope"}}
	for _, c := range []struct {
		signal string
		old    *model.ServiceSpec
		ok     bool
	}{{"", nil, true}, {"sigquit", nil, true}, {"nope", nil, false}, {"nope", stored, true}, {"65", stored, false}} {
		_, err := serviceSpec(state.New(), &pb.ServiceSpec{Task: &pb.TaskSpec{StopSignal: c.signal}}, c.old)
		if (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestImageIsCheckedUnlessItIsStored(t *testing.T) {
	stored := &model.ServiceSpec{Task: model.TaskSpec{Container: &model.Container{Image: "shop-:1"}}}
	for _, c := range []struct {
		image string
		old   *model.ServiceSpec
		ok    bool
	}{{"MyHost/app", nil, true}, {"shop-:1", nil, false}, {"shop-:1", stored, true}, {"a..b", stored, false}} {
		spec := model.ServiceSpec{Task: model.TaskSpec{Container: &model.Container{Image: c.image}}}
		if _, err := serviceSpec(state.New(), wire.ServiceSpecToProto(spec), c.old); (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
