package stack

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const notOurs = "%s %s exists, and is not this stack's: declare it external, or rename it"

// Options are the settings of a deploy.
type Options struct {
	// Prune removes the objects of the stack that the files no longer have.
	Prune bool
	// RerunJobs also runs the jobs that have succeeded and are unchanged.
	RerunJobs bool
	Resolve   Resolve
	// Builds are the images that the deploy builds. Resolve does not apply to them.
	Builds Builds
	// NeedsIPv6 decides for a new network of which the files do not say it. It may be nil.
	NeedsIPv6 func(model.NetworkSpec) bool
}

// Plan has the differences between a stack's files and the cluster.
type Plan struct {
	// Warnings are also set if the stack is refused. They include decisions: see Due.
	Warnings []compose.Problem
	// Notes has a line for each image, with its digest and where that is from, and other lines of progress.
	Notes []string

	client   ops.Client
	stack    compose.Stack
	written  []compose.Service // as in the files, while stack has what the plan adds
	options  Options
	cluster  objects             // see readCluster
	copies   []*pb.ClusterVolume // see readCopies
	refusals compose.Problems

	networks []compose.Network // to create
	changing []networkChange
	growing  []growth
	folders  []*pb.NewBindFolder
	moved    map[string]string // the nodes to which services follow their folders, by name
	secrets  []secret          // to store
	services []*service        // all of the files
	surplus  objects           // to remove
	moves    portMoves

	freedPorts map[model.PortSpec][]freedPort // by number; see portsTakenOver

	networkIDs map[model.NetworkID]model.NetworkID // by name, of those that exist
	versions   map[secretName]model.SecretID       // those with the files' contents; empty if the deploy makes it
	contents   map[secretName]ops.SecretPut        // of all secrets and configs that are not external
	// prepared has the ids of the networks by name, and of the versions by secretName, that the deploy has stored.
	prepared *sync.Map
	// isChecked is set if the managers were asked about the plan.
	isChecked bool
}

// maxPlans bounds how often a deploy is planned while another one stores the same objects.
const maxPlans = 10

// NewPlan compares a stack with the cluster and checks it whole. It changes nothing. If the stack is refused, the error
// is of type compose.Problems. The plan is never nil.
func NewPlan(ctx context.Context, c ops.Client, s compose.Stack, o Options) (*Plan, error) {
	p, err := newPlan(ctx, c, s, o, portMoves{})
	for plans := 1; plans < maxPlans && p.isChecked && len(p.refusals) > 0 && p.isOutdated(ctx); plans++ {
		p, err = newPlan(ctx, c, s, o, portMoves{})
	}
	if impossible := p.moves; err == nil && impossible.obstacle != "" {
		p, err = newPlan(ctx, c, s, o, portMoves{off: true})
		p.noteClosedPorts(impossible.list, impossible.obstacle)
	}
	return p, err
}

func newPlan(ctx context.Context, c ops.Client, s compose.Stack, o Options, moves portMoves) (p *Plan, err error) {
	p = &Plan{
		client: c, stack: s, written: s.Services, options: o, moves: moves, prepared: &sync.Map{},
		networkIDs: map[model.NetworkID]model.NetworkID{}, versions: map[secretName]model.SecretID{},
		contents: map[secretName]ops.SecretPut{},
	}
	if err := p.readCluster(ctx); err != nil {
		return p, err
	}
	p.borrowNamedVolumes()
	if err := p.planBinds(ctx); err != nil {
		return p, cmp.Or(ctx.Err(), err)
	}
	if err := p.checkExternalVolumes(ctx); err != nil {
		return p, cmp.Or(ctx.Err(), err)
	}
	p.findSurplus()
	if err := p.readSidecars(ctx); err != nil {
		return p, err
	}
	p.planNetworks()
	if err := p.planSecrets(ctx); err != nil {
		return p, err
	}
	p.planServices(ctx)
	p.markCompose()
	p.planData(ctx)
	p.planAddresses()
	p.noteSkippedJobs()
	p.readCopies(ctx)
	p.checkContainers(ctx)
	if err := p.planHandovers(ctx); err != nil {
		return p, cmp.Or(ctx.Err(), err)
	}
	p.planPortMoves()
	if len(p.refusals) == 0 && ctx.Err() == nil {
		p.isChecked = true
		err = p.check(ctx)
	}
	return p, cmp.Or(ctx.Err(), err, p.refusals.Err())
}

func (p *Plan) warn(at compose.Place, format string, args ...any) {
	p.Warnings = append(p.Warnings, at.Problem(format, args...))
}

func (p *Plan) decide(at compose.Place, format string, args ...any) {
	p.Warnings = append(p.Warnings, at.Decision(format, args...))
}

func (p *Plan) refuse(at compose.Place, format string, args ...any) {
	p.refusals = append(p.refusals, at.Problem(format, args...))
}

// Changes returns what a deploy would change.
func (p *Plan) Changes() (out []Change) {
	out = p.options.Builds.Changes()
	for _, n := range p.networks {
		out = append(out, Change{Action: Creation, Kind: kindNetwork, Name: n.Spec.Name})
	}
	for _, n := range p.changing {
		if len(n.fields) > 0 {
			out = append(out, n.change())
		}
	}
	for _, g := range p.growing {
		out = append(out, g.change())
	}
	for _, s := range p.secrets {
		out = append(out, s.Change)
	}
	for _, s := range p.services {
		if c := s.change(); c.Action != "" {
			c.Fields = p.differences(s)
			out = append(out, c)
		}
	}
	return slices.Concat(out, p.moves.changes(), p.surplus.removals())
}

// Left returns the names of the stack's services that the files lack, and that a deploy leaves as they are.
func (p *Plan) Left() (names []string) {
	for _, s := range p.unnamed().services {
		if !p.options.Prune {
			names = append(names, s.Spec.Name)
		}
	}
	return names
}

func (p *Plan) findSurplus() {
	if p.options.Prune {
		p.surplus = p.unnamed()
	}
}

// unnamed returns the objects of the stack that the files do not name.
func (p *Plan) unnamed() objects {
	named := map[[2]string]bool{}
	for _, name := range p.stack.Inactive {
		named[[2]string{kindService, name}] = true
	}
	for _, s := range p.stack.Services {
		named[[2]string{kindService, s.Spec.Name}] = true
	}
	for _, n := range p.stack.Networks {
		named[[2]string{kindNetwork, n.Spec.Name}] = true
	}
	for _, s := range p.stack.Secrets {
		named[[2]string{s.Kind.String(), s.Name}] = true
	}
	own := p.cluster.of(p.stack.Name)
	return objects{
		only(own.services, func(s ops.Service) bool { return !named[[2]string{kindService, s.Spec.Name}] }),
		only(own.networks, func(n ops.Network) bool { return !named[[2]string{kindNetwork, n.Spec.Name}] }),
		only(own.secrets, func(s model.Secret) bool { return !named[[2]string{s.Kind.String(), s.Name}] }),
	}
}

func (p *Plan) planNetworks() {
	known := map[string]ops.Network{}
	for _, n := range p.cluster.networks {
		if other, ok := known[strings.ToLower(n.Spec.Name)]; !ok || other.Local {
			known[strings.ToLower(n.Spec.Name)] = n
		}
	}
	for _, n := range p.stack.Networks {
		name := n.Spec.Name
		has, exists := known[strings.ToLower(name)]
		switch {
		case n.External && has.Spec.Name != name:
			p.refuse(n.Place, "the external network %s does not exist: "+
				"`swarmnet network create -d overlay %[1]s` makes it", name)
		case !exists:
			p.planNetwork(n)
			continue
		case n.External && has.ForServices() != nil:
			p.refuse(n.Place, "%v", has.ForServices())
		case has.Spec.Ingress:
			p.refuse(n.Place, "%s is the ingress network: a service joins it by publishing ports", name)
		case n.External:
			p.checkExternalProtections(n, has)
		case has.Local || has.Spec.Name != name || Of(has.Spec.Labels) != p.stack.Name:
			p.refuse(n.Place, notOurs, kindNetwork, has.Spec.Name)
		default:
			p.planSubnets(n, has)
			p.planSettings(n, has)
		}
		p.networkIDs[model.NetworkID(name)] = has.ID
	}
}

func (p *Plan) planNetwork(n compose.Network) {
	if !n.SaysIPv6 && p.options.NeedsIPv6 != nil {
		n.Spec.IPv6 = p.options.NeedsIPv6(n.Spec)
	}
	p.checkSubnets(n.Place, n.Spec.IPAM)
	p.networks = append(p.networks, n)
}
