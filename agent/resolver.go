package agent

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/sandbox/killswitch"
	"github.com/swarmnet/swarmnet/doctor"
	firewallkernel "github.com/swarmnet/swarmnet/ingress/firewall/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/hostlinks"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/dns"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	"github.com/swarmnet/swarmnet/overlay/dns/records"
	"github.com/swarmnet/swarmnet/overlay/dns/redirect"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// dnsResolver implements resolver with package dns.
type dnsResolver struct {
	srv  *dns.Server
	book dns.Book
	cfg  Config
	path func(name string) string // path of a sandbox's network namespace

	hostRules *firewallkernel.Confinement
}

func newResolver(cfg Config, path func(string) string, onLookup func(sandbox, name string, resolved bool)) *dnsResolver {
	r := &dnsResolver{cfg: cfg, path: path, hostRules: firewallkernel.NewConfinement(overlaykernel.HostLink)}
	r.srv = dns.NewServer(dns.Config{
		Upstreams: r.upstreams, IsHostAddr: new(hostlinks.OwnAddrs).Contains, Looked: onLookup, Logger: cfg.Logger,
		BehindStub: resolvedUpstreams,
	})
	return r
}

// upstreams reads the host's file for each query, because it may change.
func (r *dnsResolver) upstreams() []netip.AddrPort {
	if len(r.cfg.DNS) > 0 {
		return atPort53(r.cfg.DNS)
	}
	return dns.HostUpstreams(r.hostFile())
}

// hostFile returns the host's resolver configuration. If there is none, it is empty.
func (r *dnsResolver) hostFile() []byte {
	b, _ := os.ReadFile(r.cfg.ResolvConf)
	return b
}

// resolvedUpstreams returns the servers that systemd-resolved asks, or none if it does not run.
func resolvedUpstreams() []netip.AddrPort {
	b, err := os.ReadFile(dns.ResolvedFile)
	if err != nil {
		return nil
	}
	return dns.HostUpstreams(b)
}

func atPort53(servers []netip.Addr) []netip.AddrPort {
	return ordered.Map(servers, func(s netip.Addr) netip.AddrPort { return netip.AddrPortFrom(s, 53) })
}

func (r *dnsResolver) Run(ctx context.Context) error { return r.srv.Run(ctx) }

func (r *dnsResolver) Update(state *changes.Step) *records.Records {
	names := r.book.Compute(state)
	r.srv.Update(names.WithStopped(stoppedContainers(r.cfg, state.Set)))
	return names
}

// stoppedContainers returns the node's own containers that do not run, or do not in set, which may be older. It
// leaves out those of other engines.
func stoppedContainers(cfg Config, set model.AssignmentSet) (specs []model.SandboxSpec) {
	if cfg.Local == nil {
		return nil
	}
	for id, sb := range cfg.Local.Read().Sandboxes {
		runs := sb.State == model.SandboxRunning && set.Tasks[id].Status.State == model.TaskRunning
		if !runs && !sb.Removing && sb.Adoption == nil {
			specs = append(specs, sb.Spec)
		}
	}
	return specs
}

func (r *dnsResolver) ForgetNames() { r.book = dns.Book{} }

func (r *dnsResolver) Attach(t desired.Task, socks *executor.Sockets) error {
	client := dns.Client{ID: string(t.ID), UDP: socks.UDP, TCP: socks.TCP, Upstreams: atPort53(dnsOf(t).Servers)}
	client.Networks = t.Lookup // Lookup has its networks, in the order of lookups
	client.Links = t.Stack.Links
	client.Deployment = dnsnames.Deployment(t.Spec.Labels)
	resolvConf := dns.ResolvConf(dnsOf(t), r.hostFile())
	client.Search, client.Appended = dns.SearchDomains(resolvConf), dns.AppendedDomains(resolvConf, t.FullHostname())
	if h := t.Spec.Health; h != nil && len(h.Command) > 0 {
		// The check may connect to its own service's name, which must resolve although no task is healthy yet.
		client.Checked = t.ID
	}
	client.OnlyTask, client.Egress = onlyTask(t), r.egressOf(t)
	path := r.path(t.Sandbox.Name)
	var dialer net.Dialer
	var engineResolver string
	if a := t.Stack.Adoption; a != nil && a.Resolver {
		// Another engine, such as Docker, runs this container and has its own resolver at the same address as ours. It
		// gets the queries for names that are not ours. Our server never forwards to its own address, so the upstream
		// is the placeholder 0.0.0.0, which Dial replaces.
		//
		// The engine's answers are not cached: they have long TTLs, although its containers change their addresses.
		dialer.Control, engineResolver = redirect.Bypass, model.ResolverAddr
		client.Upstreams, client.Uncached, client.Search = atPort53([]netip.Addr{netip.IPv4Unspecified()}), true, nil
	}
	client.Dial = func(ctx context.Context, network, addr string) (c net.Conn, err error) {
		err = netns.Do(path, func() (err error) {
			c, err = dialer.DialContext(ctx, network, cmp.Or(engineResolver, addr))
			return err
		})
		return c, err
	}
	return r.srv.Attach(client)
}

func (r *dnsResolver) Reconfigure(t desired.Task) {
	r.srv.Reconfigure(string(t.ID), t.Lookup, r.egressOf(t))
	r.srv.SetOnlyTask(string(t.ID), onlyTask(t))
}

// egressOf describes the way out of a task's sandbox.
func (r *dnsResolver) egressOf(t desired.Task) dns.Egress {
	sandbox, path := t.Sandbox, r.path(t.Sandbox.Name)
	out := sandbox.WayOut()
	sources := sourcesAtHost(out)
	return dns.Egress{
		Closed: t.Internal() || slices.Contains(sandbox.AllowTo, model.NoDestination),
		Confined: func() bool {
			return killswitch.Confined(path, sandbox) || slices.ContainsFunc(sources, r.hostRules.Has)
		},
		Direct: out.InFabric() && out.VNI.Local() && len(sandbox.AllowTo) == 0, // a policy need not list name servers
		IPv4:   slices.ContainsFunc(out.DefaultVia, netip.Addr.Is4),
		IPv6:   slices.ContainsFunc(out.DefaultVia, netip.Addr.Is6),
	}
}

// sourcesAtHost returns the addresses with which the host's rules see the packets that take an interface's default
// routes. Only bridge networks keep their own.
func sourcesAtHost(i overlay.Interface) (out []netip.Addr) {
	if !i.InFabric() {
		return nil
	}
	addrs := i.Addrs
	if !i.VNI.Local() {
		uplink := overlaykernel.DefaultUplink()
		addrs = []netip.Prefix{uplink.Fabric4, uplink.Fabric6}
	}
	for _, p := range addrs {
		if slices.ContainsFunc(i.DefaultVia, func(gateway netip.Addr) bool { return gateway.Is4() == p.Addr().Is4() }) {
			out = append(out, p.Addr())
		}
	}
	return out
}

// onlyTask returns the task's id if its service's names must resolve to the task's own addresses, and not to a virtual
// IP. That is Compose's rule for a service with one replica. Otherwise it returns "".
func onlyTask(t desired.Task) model.TaskID {
	if t.IsItsService {
		return t.ID
	}
	return ""
}

func (r *dnsResolver) Detach(id model.TaskID) { r.srv.Detach(string(id)) }

func (r *dnsResolver) Stats() dns.Stats { return r.srv.Stats() }

func (r *dnsResolver) Probe(ctx context.Context, id model.TaskID) (s doctor.NameServers) {
	switch {
	case id != "":
		s.Alive, s.Dead = r.srv.ProbeOwn(ctx, string(id))
		return s
	case len(r.cfg.DNS) > 0:
		s.Source = "the daemon's --dns"
	case dns.Configured(r.hostFile()):
		s.Source = r.cfg.ResolvConf
	}
	s.Alive, s.Dead = r.srv.ProbeHost(ctx)
	return s
}

func (r *dnsResolver) Refused() map[model.TaskID]uint64 {
	out := map[model.TaskID]uint64{}
	for id, n := range r.srv.Refused() {
		out[model.TaskID(id)] = n
	}
	return out
}

func (r *dnsResolver) Files(t desired.Task) (resolvConf, hosts string) {
	if t.Stack.Mode == model.ModeHost {
		b, _ := os.ReadFile("/etc/hosts")
		return string(dns.HostResolvConf(t.Spec.DNS, r.hostFile())), string(dns.AppendHosts(b, t.Spec.Hosts))
	}
	var addrs []netip.Addr
	for _, ep := range t.Endpoints {
		for _, p := range ep.Addrs {
			addrs = append(addrs, p.Addr())
		}
	}
	hosts = string(dns.Hosts(t.FullHostname(), addrs, t.Spec.Hosts))
	if t.Spec.DisablesIPv6() { // a program could not bind to localhost if it got ::1 for it
		hosts = ipv6Lines.ReplaceAllString(hosts, "")
	}
	return string(dns.ResolvConf(dnsOf(t), r.hostFile())), hosts
}

var ipv6Lines = regexp.MustCompile(`(?m)^[0-9a-f]*:.*\n`)

// dnsOf returns the resolver configuration of a task: its own, or otherwise that of the drivers that assigned its
// addresses.
func dnsOf(t desired.Task) model.DNSConfig {
	out := t.Spec.DNS
	for _, ep := range t.Endpoints {
		if len(out.Servers) == 0 {
			out.Servers = ep.DNS.Servers
		}
		if len(out.Search) == 0 {
			out.Search = ep.DNS.Search
		}
		if len(out.Options) == 0 {
			out.Options = ep.DNS.Options
		}
	}
	return out
}

// RefusedQueries returns, for sandboxes and tasks of this node by name, the number of DNS queries that were refused
// because too many were in flight.
func (a *Agent) RefusedQueries() map[string]uint64 {
	refused, out := a.parts.resolver.Refused(), map[string]uint64{}
	if len(refused) == 0 {
		return nil
	}
	names := map[model.TaskID]string{}
	for _, sb := range a.Sandboxes() {
		names[sb.ID] = sb.Spec.Name
	}
	for _, t := range a.Tasks() {
		names[t.ID] = t.Spec.Name
	}
	for id, n := range refused {
		out[cmp.Or(names[id], model.ShortID(id))] += n
	}
	return out
}
