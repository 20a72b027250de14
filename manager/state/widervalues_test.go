package state

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestWiderValuesAreRefusedAsBefore(t *testing.T) {
	volume := func(source string) func(*model.ServiceSpec) {
		return func(s *model.ServiceSpec) {
			s.Task.Mounts = []model.Mount{{Type: model.MountVolume, Source: source, Target: "/data"}}
		}
	}
	for want, change := range map[string]func(*model.ServiceSpec){
		"an anonymous volume": volume(""),
		"a placeholder":       volume("db-{{.Task.Slot}}"),
		"a floating address": func(s *model.ServiceSpec) {
			s.Ports = []model.PortSpec{{Published: 443, Target: 80, HostIP: netip.MustParseAddr("192.0.2.100")}}
		},
	} {
		spec := model.DefaultServiceSpec()
		spec.Name, spec.Task.Container = "db", &model.Container{Image: "db"}
		change(&spec)
		if err := New().validateAtLevel(spec); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("below level 4: got %v, want a refusal of %s", err, want)
		}
		if err := spec.Validate(); err != nil {
			t.Errorf("%s: %v", want, err)
		}
	}
}

func TestIPv6SwitchNeedsItsLevel(t *testing.T) {
	spec := model.DefaultServiceSpec()
	spec.Name, spec.Task.Command = "vpn", []string{"true"}
	spec.Task.Sysctls = map[string]string{"net.ipv6.conf.all.disable_ipv6": "1"}
	if err := New().validateAtLevel(spec); err == nil || !strings.Contains(err.Error(), "disable_ipv6") {
		t.Errorf("an older manager refuses it, and this one says %v", err)
	}
	if got := (model.Task{Spec: spec.Task}).AgentLevel(); got != model.IPv6SwitchLevel {
		t.Errorf("it may run on a node of level %d", got)
	}
}
