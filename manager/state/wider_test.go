package state

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet"
)

// TestWiderValuesAreRefusedAsBefore has the words of a56c981, with which a manager of level 3 shares its hash.
func TestWiderValuesAreRefusedAsBefore(t *testing.T) {
	const notAName = " is not the name of a volume: a letter or digit is wanted, then also _ . and -"
	volume := func(source string) func(*swarmnet.ServiceSpec) {
		return func(s *swarmnet.ServiceSpec) {
			s.Task.Mounts = []swarmnet.Mount{{Type: swarmnet.MountVolume, Source: source, Target: "/data"}}
		}
	}
	for want, change := range map[string]func(*swarmnet.ServiceSpec){
		`""` + notAName:                  volume(""),
		`"db-{{.Task.Slot}}"` + notAName: volume("db-{{.Task.Slot}}"),
		"port 443:80/tcp asks for the host address 192.0.2.100: that takes mode=host": func(s *swarmnet.ServiceSpec) {
			s.Ports = []swarmnet.PortSpec{{Published: 443, Target: 80, HostIP: netip.MustParseAddr("192.0.2.100")}}
		},
	} {
		spec := swarmnet.DefaultServiceSpec()
		spec.Name, spec.Task.Container = "db", &swarmnet.Container{Image: "db"}
		change(&spec)
		if err := validateAtLevel(spec, 3); err == nil || err.Error() != want {
			t.Errorf("at level 3: got %v, want %s", err, want)
		}
		if err := validateAtLevel(spec, 4); err != nil || New().CheckWiderValues(spec) == nil {
			t.Errorf("%s: at level 4: %v; or no reason for a user below it", want, err)
		}
	}
}
