package stack

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/spec/portranges"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// service is a service of the files. Its Spec is as the managers will store it, apart from objects that are new.
type service struct {
	compose.Service
	old     *ops.Service // nil if it is new
	needs   []need
	movesTo string // the id of the node to which a user has moved its folder
	// handovers must be complete before it is stored.
	handovers []handover
	// wished has the addresses for each of its networks that it can do without: see addresses.go.
	wished [][]netip.Addr
	onLAN  bool
	// getsPorts is set if ports of other services move to it, or to its owner, once it runs: see portmoves.go.
	getsPorts bool
	// imageVolumes are those that its image declares, or nil while they are unknown: see image.go.
	imageVolumes *pb.VolumeNames
}

// need is a service that must be stored before another, and perhaps have converged.
type need struct {
	compose.Need
	on    *service
	frees bool // it only has to be stored, as to give up a published port or a part of the memory budget
}

func (s *service) change() Change {
	c := Change{Kind: kindService, Name: s.Spec.Name}
	switch {
	case s.old == nil:
		c.Action = Creation
	case !proto.Equal(wire.ServiceSpecToProto(s.old.Spec), wire.ServiceSpecToProto(s.Spec)):
		c.Action = Update
	}
	return c
}

func (p *Plan) planServices(ctx context.Context) {
	known, planned := map[string]*ops.Service{}, map[string]*service{}
	for i, s := range p.cluster.services {
		known[strings.ToLower(s.Spec.Name)] = &p.cluster.services[i]
	}
	for _, from := range p.stack.Services {
		name := strings.ToLower(from.Spec.Name)
		s := &service{Service: from, old: known[name]}
		if other := planned[name]; other != nil {
			p.refuse(s.Place, "its name differs from %s only in case, which DNS ignores", other.Spec.Name)
		}
		planned[name], p.services = s, append(p.services, s)
		p.keepProtections(s)
		p.sortAddresses(s)
		p.checkService(s)
		p.chooseSocket(s)
	}
	for _, s := range p.services {
		for _, n := range s.Needs {
			s.needs = append(s.needs, need{Need: n, on: planned[strings.ToLower(n.Service)]})
		}
	}
	p.planSidecars()
	p.findPortMoves(planned)
	p.checkPorts(planned)
	p.shrinkFirst()
	if len(p.refusals) > 0 { // registries may be slow
		return
	}
	p.pinImages(ctx)
	for _, s := range p.services {
		p.complete(ctx, s)
	}
}

func (p *Plan) checkService(s *service) {
	if size := limits.ServiceSpecSize(wire.ServiceSpecToProto(s.Spec)); size > limits.MaxServiceSpec {
		p.refuse(s.Place, "its settings have %d KiB, and may have %d: keep large ones in a config",
			size>>10, limits.MaxServiceSpec>>10)
	}
	switch {
	case s.old == nil:
	case s.old.Spec.Name != s.Spec.Name || Of(s.old.Spec.Labels) != p.stack.Name:
		p.refuse(s.Place, "service %s exists, and is not this stack's: remove it, or rename one", s.old.Spec.Name)
	case s.old.Spec.Mode != s.Spec.Mode:
		p.refuse(s.At("deploy", "mode"), "a service cannot change from %s to %s: run `swarmnet service rm %s` first",
			s.old.Spec.Mode, s.Spec.Mode, s.Spec.Name)
	}
	if s.old == nil {
		return
	}
	p.refusals = append(p.refusals, s.LostValues(s.old.Spec.Task)...)
	hasAccess := s.old.Spec.Task.HostAccess() != model.HostAccess{}
	if hasAccess && !p.stack.AllowPrivileged {
		p.refuse(s.Place, "the running service has host access: pass --allow-privileged, so that the files decide")
	}
	for _, text := range dockerspec.Activations(s.Docker.Labels, s.Spec, s.old.Spec) {
		p.warn(s.At("deploy", "labels"), "%s", text)
	}
}

// chooseSocket decides about a bind of Docker's socket as the managers will, and says so.
func (p *Plan) chooseSocket(s *service) {
	var err error
	if s.Spec, err = s.Spec.WithDockerSocket(cmp.Or(s.old, &ops.Service{}).Spec); err != nil {
		p.refuse(s.Place, "%v", err)
	} else if note := dockerspec.SocketNote(s.Spec); note != "" {
		if p.stack.Compose {
			note += "; it lists only the containers of its own node"
		}
		p.decide(s.At("volumes"), "%s", note)
	}
}

// complete adds to a spec what the managers would: the ids of networks, and the versions of secrets.
func (p *Plan) complete(ctx context.Context, s *service) {
	t := &s.Spec.Task
	s.Spec.Networks, t.Secrets = slices.Clone(s.Spec.Networks), slices.Clone(t.Secrets)
	for i, a := range s.Spec.Networks {
		if id, ok := p.networkIDs[a.Network]; ok {
			s.Spec.Networks[i].Network = id
		}
	}
	for i, ref := range t.Secrets {
		t.Secrets[i].Version = p.versions[secretName{ref.Kind, ref.Name}]
	}
	if s.old == nil {
		return
	}
	s.Spec.DockerForm = s.old.Spec.DockerForm // only Docker's clients read it, and it applies to equal values only
	s.keepPortOrder()
	ownlabels.KeepBuilt(&s.Spec, s.old.Spec)
	was := s.old.Spec.Task
	t.ForceUpdate = was.ForceUpdate
	finished := s.Spec.Mode.IsJob() && s.old.Status.Converged
	retry := s.old.GaveUp() || (p.client.NeedsRetry(ctx, *s.old) && !replacesTasks(s.old.Spec, s.Spec))
	if retry || (finished && p.options.RerunJobs) {
		t.ForceUpdate++
	}
	if t.OnlyAddsCheckDefaults(was) {
		t.Health = was.Health
	}
	if !s.Spec.Mode.IsJob() || len(t.Secrets) != len(was.Secrets) {
		return
	}
	// The managers do not run a job again for new contents alone. That is right for a password, but a config may be
	// the work itself.
	same, newConfig := *t, false
	same.Secrets = slices.Clone(t.Secrets)
	for i, ref := range t.Secrets {
		same.Secrets[i].Version = was.Secrets[i].Version
		newConfig = newConfig || ref.Kind == model.KindConfig && ref.Version != was.Secrets[i].Version
	}
	switch {
	case !proto.Equal(wire.TaskSpecToProto(same), wire.TaskSpecToProto(was)):
	case newConfig:
		t.ForceUpdate++
	case reflect.DeepEqual(s.Spec.Networks, s.old.Spec.Networks):
		*t = same
	}
}

// checkPorts refuses ports that another service keeps. If that gives the port up in this deploy without handing it
// over, it is stored first.
func (p *Plan) checkPorts(planned map[string]*service) {
	type holder struct {
		name  string
		port  model.PortSpec
		until *service // nil if it keeps the port
	}
	holders := map[model.PortSpec][]holder{}
	for _, s := range p.cluster.services {
		if slices.ContainsFunc(p.surplus.services, func(gone ops.Service) bool { return gone.ID == s.ID }) {
			continue
		}
		for _, port := range slices.Concat(s.Spec.Ports, s.Ports) {
			h := holder{s.Spec.Name, port, planned[strings.ToLower(s.Spec.Name)]}
			if h.until != nil && slices.ContainsFunc(h.until.Spec.Ports, func(q model.PortSpec) bool {
				return q.Published == 0 && q.Target == port.Target && port.Published >= model.FirstDynamicPort
			}) {
				h.until = nil
			}
			holders[portNumber(port)] = append(holders[portNumber(port)], h)
		}
	}
	for _, s := range p.services {
		for _, port := range s.Spec.Ports {
			h := holder{s.Spec.Name, port, nil}
			holders[portNumber(port)] = append(holders[portNumber(port)], h)
		}
	}
	ingress := slices.ContainsFunc(p.cluster.networks, func(n ops.Network) bool { return n.Spec.Ingress })
	for _, s := range p.services {
		for _, port := range s.Spec.Ports {
			others := only(holders[portNumber(port)], func(h holder) bool {
				onHosts := h.port.Mode == model.PublishHost && port.Mode == model.PublishHost
				return port.Published != 0 && h.name != s.Spec.Name && !onHosts && port.Clashes(h.port)
			})
			why := ""
			for _, h := range others {
				switch {
				case h.until == nil && onMesh(h.port) && onMesh(port) && planned[strings.ToLower(h.name)] == nil:
					why = fmt.Sprintf("is in use by service %s: choose another, or deploy without it, and move it with "+
						"`swarmnet service update --publish-take %s %s`", h.name, portranges.Fold([]model.PortSpec{port})[0], s.Spec.Name)
				case h.until == nil:
					why = "is in use by service " + h.name + ": choose another"
				case onMesh(h.port) && p.moves.isMoved(port, h.name, s):
				case h.until.follows(s, map[*service]bool{}):
					why = "comes from service " + h.name + ", which waits for this one: free it by an earlier deploy"
				default:
					s.needs = append(s.needs, need{Need: compose.Need{Service: h.name}, on: h.until, frees: true})
				}
			}
			if !ingress && port.Mode == model.PublishIngress {
				why = "needs an ingress network, and the cluster has none: make one, or publish in host mode"
			}
			if why != "" {
				p.refuse(s.At("ports"), "port %d/%s %s", port.Published, port.Protocol, why)
				break
			}
		}
	}
}

// follows reports whether s is stored after another service.
func (s *service) follows(other *service, seen map[*service]bool) bool {
	if s == other || seen[s] {
		return s == other
	}
	seen[s] = true
	return slices.ContainsFunc(s.needs, func(n need) bool { return n.on.follows(other, seen) })
}
