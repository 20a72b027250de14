package controlapi

import (
	"net/netip"
	"path"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// selector is a pb.Selector in a form that judges an object in constant time. A nil one selects every object.
type selector struct {
	idPrefixes, namePrefixes prefixes
	names                    set[string] // like namePrefixes, in lower case
	labels                   []string
	networks                 set[string]
	ingress                  bool
	subnets                  []netip.Prefix
	secrets, owners          set[string]
	ports                    set[uint32]
	sources                  []string // of mounts, sorted, each as asFolder returns it
	sourcePrefixes           prefixes // the same
}

type set[T comparable] map[T]bool

func setOf[T comparable](values []T) set[T] {
	s := make(set[T], len(values))
	for _, v := range values {
		s[v] = true
	}
	return s
}

func lowered(names []string) []string {
	out := make([]string, len(names))
	for i, name := range names {
		out[i] = strings.ToLower(name)
	}
	return out
}

func newSelector(m *pb.Selector) (*selector, error) {
	if m == nil {
		return nil, nil
	}
	if err := limits.Selector(m).Check(); err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "any_of: %v", err)
	}
	s := &selector{
		idPrefixes: prefixesOf(m.GetIdPrefixes()), namePrefixes: prefixesOf(lowered(m.GetNamePrefixes())),
		names: setOf(lowered(m.GetNames())), labels: m.GetLabels(),
		networks: setOf(m.GetNetworkIds()), ingress: m.GetIngress(),
		secrets: setOf(m.GetSecretNames()), owners: setOf(m.GetSidecarsOf()), ports: setOf(m.GetPorts()),
		sources: ordered.Map(m.GetMountSources(), asFolder),
	}
	for _, text := range m.GetSubnets() {
		subnet, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, status.Errorf(codes.InvalidArgument, "any_of.subnets: %q is not ADDRESS/LENGTH", text)
		}
		s.subnets = append(s.subnets, subnet)
	}
	slices.Sort(s.sources)
	s.sourcePrefixes = prefixesOf(s.sources)
	return s, nil
}

// asFolder returns a path or the name of a volume with one slash at its end. So it begins all paths below it.
func asFolder(source string) string { return strings.TrimSuffix(path.Clean(source), "/") + "/" }

func (s *selector) identifies(id, name string) bool {
	name = strings.ToLower(name)
	return s.idPrefixes.begin(id) || s.names[name] || s.namePrefixes.begin(name)
}

func (s *selector) hasLabelOf(all ...map[string]string) bool {
	return slices.ContainsFunc(all, func(labels map[string]string) bool { return state.HasLabel(labels, s.labels) })
}

func (s *selector) secret(v model.Secret) bool {
	return s == nil || s.identifies(string(v.ID), v.Name) || s.hasLabelOf(v.Labels)
}

func (s *selector) network(n *model.Network) bool {
	overlaps := func(sub model.Subnet) bool { return slices.ContainsFunc(s.subnets, sub.Prefix.Overlaps) }
	return s == nil || s.identifies(string(n.ID), n.Spec.Name) || s.hasLabelOf(n.Spec.Labels) ||
		s.ingress && n.Spec.Ingress || slices.ContainsFunc(n.Subnets, overlaps)
}

func (s *selector) service(v *model.Service) bool {
	if s == nil {
		return true
	}
	t := &v.Spec.Task
	return s.identifies(string(v.ID), v.Spec.Name) || s.hasLabelOf(v.Spec.Labels, t.Labels) ||
		t.RunOf != nil && s.hasLabelOf(t.RunOf.Labels) ||
		slices.ContainsFunc(v.Spec.Networks, func(a model.NetworkAttachment) bool { return s.networks[string(a.Network)] }) ||
		slices.ContainsFunc(v.VIPs, func(vip model.VIP) bool { return s.networks[string(vip.Network)] }) ||
		slices.ContainsFunc(t.Secrets, func(r model.SecretRef) bool { return s.secrets[r.Name] }) ||
		slices.ContainsFunc(v.Spec.Ports, s.port) || slices.ContainsFunc(v.Ports, s.port) ||
		slices.ContainsFunc(t.Mounts, s.mount) || t.SidecarOf() != "" && s.owners[t.SidecarOf()]
}

func (s *selector) port(p model.PortSpec) bool { return s.ports[uint32(p.Published)] }

func (s *selector) mount(m model.Mount) bool {
	if len(s.sources) == 0 {
		return false
	}
	source := asFolder(m.Source)
	next, _ := slices.BinarySearch(s.sources, source)
	containsSource := next < len(s.sources) && strings.HasPrefix(s.sources[next], source)
	return containsSource || s.sourcePrefixes.begin(source)
}

// tasksIn returns the test for the tasks of a state.
func (s *selector) tasksIn(v *state.State) func(*model.Task) bool {
	if s == nil {
		return func(*model.Task) bool { return true }
	}
	attached := set[model.TaskID]{}
	for id := range s.networks {
		for e := range v.EndpointsByNetwork(model.NetworkID(id)) {
			attached[e.Task] = true
		}
	}
	labelled := func(t *model.Task) bool {
		service := v.Shared().Service(t.In())
		return s.hasLabelOf(t.Spec.Labels) || service != nil && s.hasLabelOf(service.Spec.Labels)
	}
	return func(t *model.Task) bool {
		return attached[t.ID] || s.idPrefixes.begin(string(t.ID)) || len(s.labels) > 0 && labelled(t) ||
			len(s.names)+len(s.namePrefixes.values) > 0 && s.identifies("", t.Name())
	}
}
