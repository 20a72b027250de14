package protections_test

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/internal/spec/privateports"
	"github.com/swarmnet/swarmnet/internal/spec/protections"
	"github.com/swarmnet/swarmnet/model"
)

// service returns a spec with ports, as the managers store it. 192.0.2.100 is a floating IP.
func service(t *testing.T, published string) model.ServiceSpec {
	published = strings.NewReplacer("@", "published=81,target=80,ip=", "lo", "127.0.0.1", "vpn", "100.64.0.0/10").Replace(published)
	ports, err := parse.AllPublish(strings.Fields(published))
	if err != nil {
		t.Fatal(err)
	}
	floating := model.FloatingAddress{}
	floating.Spec.IPs = []netip.Addr{netip.MustParseAddr("192.0.2.100")}
	spec := model.DefaultServiceSpec()
	spec.Name, spec.Task.Command = "db", []string{"true"}
	spec.Ports = privateports.MarkNotFloating(ports, []model.FloatingAddress{floating})
	return spec
}

func TestPortsKeepTheirAddresses(t *testing.T) {
	const same = "="
	for _, c := range []struct{ stored, next, inUpdate, inRollback string }{
		{"@lo", "81:80", "@lo", "@lo"},
		{"@lo @vpn", "81:80", "@lo @vpn", "@lo @vpn"},
		{"@lo @vpn", "81:80 81:80", "@lo @vpn", "@lo @vpn"},
		{"@100.64.0.1,mode=host", "81:80", "@100.64.0.1,mode=host", "@100.64.0.1,mode=host"},
		{"@192.0.2.100", "81:80", "@192.0.2.100", "@192.0.2.100"},
		{"@lo", "81:90", "published=81,target=90,ip=lo", "published=81,target=90,ip=lo"},
		{"@lo", "82:80", "published=82,target=80,ip=lo", "published=82,target=80,ip=lo"},
		{"target=80,ip=lo", "80", "target=80,ip=lo", "target=80,ip=lo"},
		{"@lo 82:80", "81:80 82:80", "@lo 82:80", "@lo 82:80"},

		// A request spells an address out, but a rollback does not.
		{"@lo", "@0.0.0.0", same, "@lo"},
		{"@lo", "@vpn", same, "@lo"},
		{"@::1,mode=host", "@::,mode=host", same, "@::1,mode=host"},

		{"@lo", "", same, same},
		{"81:80", "@vpn", same, same},
		{"@vpn", "@lo", same, same},
		{"@vpn", "@100.64.0.1,mode=host", same, same},
		{"@0.0.0.0", "81:80", same, same},
		{"@lo", "@lo 81:80/udp 82:80 90:90", same, same},
		{"@lo 82:80", "82:80 83:80", same, same},
	} {
		next, stored := service(t, c.next), service(t, c.stored)
		check := func(what, want string) func(model.ServiceSpec, []protections.Opening, *protections.Refusal) {
			return func(got model.ServiceSpec, kept []protections.Opening, refusal *protections.Refusal) {
				wantPorts := next.Ports
				if want != same {
					wantPorts = service(t, want).Ports
				}
				if refusal != nil || !slices.Equal(got.Ports, wantPorts) || (len(kept) == 0) != (want == same) {
					t.Errorf("%s from %q to %q: got %v, %v, %v; want %q", what, c.stored, c.next, got.Ports, kept, refusal, want)
				}
			}
		}
		check("an update", c.inUpdate)(protections.KeepService(next, stored, 0))
		check("a rollback", c.inRollback)(protections.KeepInRollback(next, stored))
		check("an update that opens ports", same)(protections.KeepService(next, stored, protections.PortAddresses))
	}
}

func TestAProtectionThatCannotStayIsRefused(t *testing.T) {
	sidecar := service(t, "")
	sidecar.Task.NetworkMode = "service:tunnel"
	_, _, refusal := protections.KeepService(service(t, "81:80"), sidecar, 0)
	const want = "service db would lose its place in network service:tunnel, and cannot keep it, because a sidecar cannot have " +
		"published ports: to open it, run `swarmnet service update --network-rm service:tunnel db`"
	if refusal == nil || refusal.Error() != want {
		t.Errorf("got %v", refusal)
	}
}

// fieldClasses says for each field of a spec what its absence from a change means.
var fieldClasses = map[string]string{
	"a protection, which stays": `ServiceSpec.AllowFrom ServiceSpec.AllowTo TaskSpec.NetworkMode PortSpec.HostIP PortSpec.PrefixLen
		NetworkSpec.Encrypted NetworkSpec.Internal`,
	"stays with a port's address": "PortSpec.Mode PortSpec.OneFamily",
	"has the fields below":        "ServiceSpec.Task",
	"opens only by what the change adds": `ServiceSpec.Networks ServiceSpec.Ports PortSpec.Protocol PortSpec.Target PortSpec.Published
		PortSpec.PublishedTo TaskSpec.Mounts TaskSpec.Secrets NetworkSpec.Attachable NetworkSpec.IPv6 NetworkSpec.Multicast`,
	"cannot change": `ServiceSpec.Name ServiceSpec.Mode NetworkSpec.Name NetworkSpec.Driver NetworkSpec.Ingress NetworkSpec.LAN
		NetworkSpec.ConfigOnly NetworkSpec.ConfigFrom TaskSpec.RunOf`,
	"says how the program runs, which the files alone decide": `TaskSpec.Command TaskSpec.Env TaskSpec.Dir TaskSpec.User
		TaskSpec.Privileges TaskSpec.Sysctls TaskSpec.Ulimits TaskSpec.Resources TaskSpec.Container TaskSpec.DNS TaskSpec.Hosts`,
	"does not decide who connects": `ServiceSpec.Labels ServiceSpec.Replicas ServiceSpec.EndpointMode ServiceSpec.Update
		ServiceSpec.Rollback ServiceSpec.KeepAddresses ServiceSpec.MaxConcurrent ServiceSpec.DrainDelay ServiceSpec.Affinity
		ServiceSpec.Prefer ServiceSpec.Balance ServiceSpec.DockerForm PortSpec.Name TaskSpec.Hostname TaskSpec.Labels TaskSpec.Restart
		TaskSpec.Placement TaskSpec.Health TaskSpec.StopSignal TaskSpec.StopGracePeriod TaskSpec.ForceUpdate TaskSpec.Stdin
		TaskSpec.TTY TaskSpec.OOMScoreAdj TaskSpec.NodeLoss TaskSpec.Templates TaskSpec.ReportUnhealthy NetworkSpec.Labels
		NetworkSpec.Options NetworkSpec.IPAM`,
}

func TestEveryFieldIsClassified(t *testing.T) {
	classified := map[string]bool{}
	for _, fields := range fieldClasses {
		for name := range strings.FieldsSeq(fields) {
			classified[name] = true
		}
	}
	for _, spec := range []any{model.ServiceSpec{}, model.TaskSpec{}, model.PortSpec{}, model.NetworkSpec{}} {
		typ := reflect.TypeOf(spec)
		for f := range typ.Fields() {
			name := fmt.Sprint(typ.Name(), ".", f.Name)
			if !classified[name] {
				t.Errorf("%s is not in fieldClasses: if leaving it out opens something, this package must keep it", name)
			}
			delete(classified, name)
		}
	}
	for name := range classified {
		t.Errorf("there is no field %s", name)
	}
}
