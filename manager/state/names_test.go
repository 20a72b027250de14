package state

import (
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// Below model.NamesLevel, a command has the same outcome as on older managers.
func TestNamesFollowTheLevel(t *testing.T) {
	service := func(name, hostname string, on ...model.NetworkAttachment) Command {
		return CreateService{model.Service{ID: id[model.ServiceID](name), Spec: model.ServiceSpec{
			Name: name, Networks: on, Task: model.TaskSpec{Command: []string{"x"}, Hostname: hostname},
		}}}
	}
	old := populated(t)
	raised := apply(t, old, RaiseLevel{model.NamesLevel})
	network := model.Network{ID: id[model.NetworkID]("App"), Spec: model.NetworkSpec{Name: "App", Driver: "overlay"}}
	for _, c := range []Command{service("WEB", ""), CreateNetwork{network}} {
		apply(t, old, c, RaiseLevel{model.NamesLevel})
		refused(t, raised, epoch, c, AlreadyExists, "DNS cannot tell")
	}
	host := model.NetworkAttachment{Network: model.PredefinedNetworkID(model.DriverHost)}
	for _, c := range []Command{service("a", "n-{{.Task.Slot}}"), service("b", "", host)} {
		refused(t, old, epoch, c, FailedPrecondition, "feature level 3")
		apply(t, raised, c)
	}
}
