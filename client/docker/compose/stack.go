package compose

import (
	"cmp"
	"maps"
	"net/netip"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/internal/spec/protections"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
)

// These are Docker's labels. A stack is nothing but the objects that have its name in LabelStack.
const (
	LabelStack = dnsnames.LabelStack
	LabelImage = "com.docker.stack.image" // of a service: the image as the file names it
)

// Stack has the objects that the files describe, each list in the order of the keys.
type Stack struct {
	Name     string
	Services []Service
	Networks []Network // those that services use
	Secrets  []Secret  // with the configs; of external ones, those that services use
	// Inactive has the names of the services that their profiles leave out.
	Inactive []string
	// ExternalVolumes has the names of those that services use, with their declarations.
	ExternalVolumes map[string]Place
	// NamedVolumes has the names of the other used volumes, if the files spell them out.
	NamedVolumes map[string]bool
	// Compose is Options.Compose.
	Compose bool
	// AllowPrivileged is Options.AllowPrivileged.
	AllowPrivileged bool
}

// Service is a service of a stack.
type Service struct {
	Place
	// Docker is what `docker stack deploy` would send, without the ids of secrets and configs.
	Docker swarm.ServiceSpec
	// Spec is valid. It has networks by their names, and no versions of secrets.
	Spec model.ServiceSpec
	// Spelled has the protections that the files decide about, also if they remove them.
	Spelled protections.Kind
	Needs   []Need // they form no cycle
	Binds   []Bind
	Build   *Build // nil without Options.Build
	// SkipsBuild is set if it has the key build, and Options.Build is off.
	SkipsBuild bool

	node *node
}

// At returns the place of a key of the service, or else of the nearest one above it.
func (s Service) At(path ...string) Place {
	for ; s.node.get(path...) == nil; path = path[:len(path)-1] {
	}
	return s.node.get(path...).Place
}

// Need is an entry of depends_on.
type Need struct {
	Service  string // its name in the cluster
	Outcome  bool   // its health or success is asked for, and not only its start
	Optional bool   // its failure holds nothing back
}

// builder is the state of Document.Stack.
type builder struct {
	floats func(netip.Addr) bool
	*reader
	root            *node
	name            string
	networks        map[string]Place // the used ones, by their keys
	secrets         map[*node]bool   // the used ones
	jobs            map[*node]bool   // the services whose completion another one awaits
	aliases         map[*node][]alias
	externalVolumes map[string]Place
	namedVolumes    map[string]bool
}

// Stack returns the objects for a stack with a name. It reads no secrets or configs. The error is of type Problems.
func (d *Document) Stack(name string) (Stack, error) {
	b := builder{reader: d.r, root: d.root, name: name, networks: map[string]Place{}, secrets: map[*node]bool{}}
	b.floats, b.jobs, b.aliases = d.Floats, b.awaited(d.root), b.planAliases()
	b.externalVolumes, b.namedVolumes = map[string]Place{}, map[string]bool{}
	out := Stack{Name: name, ExternalVolumes: b.externalVolumes, Compose: b.Compose, AllowPrivileged: b.AllowPrivileged}
	out.NamedVolumes = b.namedVolumes
	for _, key := range d.root.get("services").names() {
		n := d.root.get("services", key)
		if b.active(n) {
			out.Services = append(out.Services, b.service(key, n))
			continue
		}
		b.decide(n.get("profiles").Place, "the service is left out, because COMPOSE_PROFILES names none of these")
		out.Inactive = append(out.Inactive, b.serviceName(key))
	}
	b.followOwners(out.Services)
	b.order(out.Services)
	out.Networks = b.usedNetworks()
	out.Secrets = append(b.contents(model.KindSecret), b.contents(model.KindConfig)...)
	return out, b.err()
}

// ServiceNames returns the names in a stack of the files' services that have no profile. It reads no other file, so it
// can run before the options of Load are known.
func ServiceNames(files []Source, stack string) (names []string) {
	noVariables := func(string) (string, bool) { return "", false }
	d, _ := Load(files, Options{Env: noVariables, Verbatim: true, Compose: true}) // the later Load reports the errors
	b := builder{name: stack}
	for _, key := range d.root.get("services").names() {
		if d.r.active(d.root.get("services", key)) {
			names = append(names, b.serviceName(key))
		}
	}
	return names
}

func (b *builder) scoped(key string) string { return b.name + "_" + key }

// serviceName returns the name of a service in the cluster, which has no dots. Its alias keeps them.
func (b *builder) serviceName(key string) string { return b.scoped(strings.ReplaceAll(key, ".", "-")) }

const started, completed = "service_started", "service_completed_successfully"

// awaited returns the services that must complete before another one starts.
func (r *reader) awaited(root *node) map[*node]bool {
	out, services := map[*node]bool{}, root.get("services")
	for _, key := range services.names() {
		needs := services.get(key, "depends_on")
		for _, other := range needs.names() {
			if needs.get(other, "condition").str() == completed && r.active(services.get(key)) {
				out[services.get(other)] = true
			}
		}
	}
	return out
}

// becomesJob reports whether a service is a job only because another one awaits its completion.
func (b *builder) becomesJob(service *node) bool {
	return b.jobs[service] && !strings.HasSuffix(service.get("deploy", "mode").str(), "-job")
}

// labels returns the labels of an object, with that of the stack.
func (b *builder) labels(all ...*node) map[string]string {
	out := map[string]string{}
	for _, n := range all {
		maps.Copy(out, n.pairs())
	}
	out[LabelStack] = b.name
	return out
}

// declared returns the entry for a key in a section at the top of the files. A missing one is refused.
func (b *builder) declared(section, key string, at Place) *node {
	n := b.root.get(section, key)
	if n == nil {
		b.refuse(at, "%q is not declared: add it under the top key %s", key, section)
	}
	return n
}

// nameOf returns the name of a declared object in the cluster, and whether it is external.
func (b *builder) nameOf(key string, n *node) (name string, external bool) {
	name, e := n.get("name").str(), n.get("external")
	if e == nil || e.kind == scalar && !b.truth(e) {
		return cmp.Or(name, b.scoped(key)), false
	}
	if old := e.get("name").str(); old != "" && name != "" && old != name {
		b.refuse(e.Place, "the name is given twice: keep %q or %q", name, old)
	}
	return cmp.Or(name, e.get("name").str(), key), true
}

// order fills in the needs of the services. It passes over a mere order that cannot be kept, as Docker deploys such
// files.
func (b *builder) order(services []Service) {
	byName, open, done := map[string]*Service{}, map[*Service]bool{}, map[*Service]bool{}
	for i := range services {
		s := &services[i]
		if other := byName[s.Docker.Name]; other != nil {
			b.refuse(s.Place, "%s has the name %s, too: rename one", other.Key, s.Docker.Name)
		}
		byName[s.Docker.Name] = s
	}
	var visit func(s *Service)
	visit = func(s *Service) {
		if done[s] {
			return
		}
		open[s], done[s] = true, true
		for _, key := range s.node.get("depends_on").names() {
			n, other := s.node.get("depends_on", key), byName[b.serviceName(key)]
			need := b.dependency(n, key)
			switch {
			case other == nil:
				b.cannotMeet(n.Place, need, "the stack has no such service")
			case open[other]:
				b.cannotMeet(n.Place, need, "it closes a cycle")
			default:
				visit(other)
				s.Needs = append(s.Needs, need)
			}
		}
		open[s] = false
	}
	for i := range services {
		visit(&services[i])
	}
}

func (b *builder) cannotMeet(at Place, need Need, why string) {
	if need.Outcome && !need.Optional {
		b.refuse(at, "its condition cannot be met, because %s: remove it, or write `required: false`", why)
		return
	}
	b.warn(at, "ignored: %s", why)
}

func (b *builder) dependency(n *node, key string) Need {
	condition := cmp.Or(b.oneOf(n.get("condition"), started, "service_healthy", completed), started)
	return Need{b.serviceName(key), condition != started, n.get("required") != nil && !b.truth(n.get("required"))}
}
