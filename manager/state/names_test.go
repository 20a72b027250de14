package state

import (
	"testing"

	"github.com/swarmnet/swarmnet"
)

// Below swarmnet.NamesLevel, a command has the same outcome as on older managers.
func TestNamesFollowTheLevel(t *testing.T) {
	service := func(name, hostname string, on ...swarmnet.NetworkAttachment) Command {
		return CreateService{swarmnet.Service{ID: id[swarmnet.ServiceID](name), Spec: swarmnet.ServiceSpec{
			Name: name, Networks: on, Task: swarmnet.TaskSpec{Command: []string{"x"}, Hostname: hostname},
		}}}
	}
	old := populated(t)
	raised := apply(t, old, RaiseLevel{swarmnet.NamesLevel})
	network := swarmnet.Network{ID: id[swarmnet.NetworkID]("App"), Spec: swarmnet.NetworkSpec{Name: "App", Driver: "overlay"}}
	for _, c := range []Command{service("WEB", ""), CreateNetwork{network}} {
		apply(t, old, c, RaiseLevel{swarmnet.NamesLevel})
		refused(t, raised, epoch, c, AlreadyExists, "DNS cannot tell")
	}
	host := swarmnet.NetworkAttachment{Network: swarmnet.PredefinedNetworkID(swarmnet.DriverHost)}
	for _, c := range []Command{service("a", "n-{{.Task.Slot}}"), service("b", "", host)} {
		refused(t, old, epoch, c, FailedPrecondition, "feature level 3")
		apply(t, raised, c)
	}
}
