package manager

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/doctor/trace"
	"github.com/swarmnet/swarmnet/internal/util/spelling"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/findings"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (s diagnosisServer) TraceTask(ctx context.Context, req *pb.TraceTaskRequest) (*pb.TraceResult, error) {
	host, err := trace.TargetHost(req.GetTo())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if err := s.m.Linearize(ctx); err != nil {
		return nil, err
	}
	t, err := s.m.TraceSource(req.GetTask())
	if _, noAddr := netip.ParseAddr(req.GetTask()); err != nil && noAddr == nil { // a client outside
		return s.traceOn(ctx, s.m.EntryNode(host), &pb.TraceRequest{From: req.GetTask(), To: req.GetTo()})
	}
	if err != nil {
		return nil, err
	}
	n, ok := s.m.View().Node(t.Node)
	switch {
	case t.Status.State.Terminal() && !t.Standalone():
		return nil, status.Errorf(codes.FailedPrecondition, "task %s does not run: it is %s", t.Name(), t.Status.State)
	case !ok:
		return nil, status.Errorf(codes.FailedPrecondition, "task %s is on no node: see `swarmnet doctor %s`",
			t.Name(), t.ServiceName)
	}
	return s.traceOn(ctx, n, &pb.TraceRequest{From: string(t.ID), To: req.GetTo(), IfUnknown: s.m.WhyUnresolved(t, host)})
}

func (s diagnosisServer) traceOn(ctx context.Context, n model.Node, req *pb.TraceRequest) (*pb.TraceResult, error) {
	if n.Status.State != model.NodeReady {
		return nil, status.Errorf(codes.Unavailable, "node %s is %s: see `swarmnet doctor %[1]s`",
			n.Name(), n.Status.State)
	}
	ask, done := s.m.askNodes()
	defer done()
	a, err := ask(ctx, n, &pb.Question{What: &pb.Question_Trace{Trace: req}})
	return a.GetTrace(), err
}

// EntryNode returns the node that traces a client outside to an address, because only it can read its firewall. This
// manager's node stands for unknown addresses.
func (m *Manager) EntryNode(host string) model.Node {
	v := m.View()
	entry, _ := v.Node(m.cfg.Identity.NodeID())
	addr, err := netip.ParseAddr(host)
	if err != nil {
		return entry
	}
	for a := range v.FloatingAddresses() {
		report, _ := a.Holder()
		holder, ok := v.Node(report.Node)
		if ok && holder.Status.State == model.NodeReady && slices.Contains(a.Spec.IPs, addr) {
			return holder
		}
	}
	isAddr := func(p netip.Prefix) bool { return p.Addr() == addr }
	hasAddr := func(n model.Node) bool {
		onLink := func(l model.HostLink) bool { return slices.ContainsFunc(l.Addrs, isAddr) }
		return n.Description.VTEP == addr || slices.ContainsFunc(n.Description.Links, onLink)
	}
	for n := range v.Nodes() {
		if hasAddr(n) && !hasAddr(entry) && n.Status.State == model.NodeReady {
			entry = n
		}
	}
	return entry
}

// TraceSource returns the task that ref refers to. A service stands for one of its tasks, if possible one that runs on
// this manager's node.
func (m *Manager) TraceSource(ref string) (model.Task, error) {
	v := m.View()
	t, rejection := v.FindTask(ref)
	if s, ok := v.ServiceByName(ref); ok && (rejection != nil || t.Name() != ref) {
		tasks := slices.DeleteFunc(slices.Collect(v.TasksByService(s.ID)), func(t model.Task) bool {
			return t.Status.State != model.TaskRunning || !t.Wanted() || v.Lost(t)
		})
		if len(tasks) == 0 {
			return t, status.Errorf(codes.FailedPrecondition, "no task of %s runs: see `swarmnet doctor %[1]s`", ref)
		}
		here := slices.IndexFunc(tasks, func(t model.Task) bool { return t.Node == m.cfg.Identity.NodeID() })
		return tasks[max(here, 0)], nil
	}
	if rejection == nil {
		return t, nil
	}
	if rejection.Code == state.NotFound {
		names := serviceNames(v)
		for t := range v.Tasks() {
			names = append(names, t.ShortName())
		}
		rejection.Message += spelling.Hint(ref, names)
	}
	return t, controlapi.Rejection(state.Result{Err: rejection})
}

// WhyUnresolved explains why a task cannot resolve a name, from the data that its node lacks. It returns "" if the
// cluster has no such name, and no similar one.
func (m *Manager) WhyUnresolved(from model.Task, name string) string {
	v := m.View()
	if owner, ok := v.Task(from.Owner); ok {
		from = owner
	}
	t, noTask := v.FindTask(name)
	if noTask == nil && (t.Name() == name || t.ShortName() == name) {
		if t.Status.State.Terminal() {
			return "it is the name of a task that has ended: it is " + t.Status.State.String()
		}
		return onOtherNetworks(v, from, "task", t.Attachments())
	}
	var names []string
	for s := range v.Services() {
		own := findings.NamesOf(s)
		if slices.ContainsFunc(own, func(n string) bool { return strings.EqualFold(n, name) }) {
			if owner := s.Spec.Task.SidecarOf(); owner != "" {
				return "it is a sidecar, which has no name of its own: connect to " + owner
			}
			return onOtherNetworks(v, from, "service", s.Spec.Networks)
		}
		names = append(names, own...)
	}
	if hint := spelling.Hint(name, names); hint != "" {
		return "no service, task or container has that name" + hint
	}
	return ""
}

func onOtherNetworks(v *state.State, from model.Task, what string, networks []model.NetworkAttachment) string {
	var on []string
	for _, a := range networks {
		same := func(b model.NetworkAttachment) bool { return b.Network == a.Network }
		if slices.ContainsFunc(from.Attachments(), same) {
			return "" // the node knows more
		}
		if n, ok := v.Network(a.Network); ok {
			on = append(on, n.Spec.Name)
		}
	}
	if on == nil {
		return "it is a " + what + " without a network, so its name does not resolve: add one with --network-add"
	}
	cure := fmt.Sprintf("`swarmnet service update --network-add %s %s`", on[0], from.ServiceName)
	if from.Standalone() {
		cure = fmt.Sprintf("`swarmnet network connect %s %s`", on[0], from.Name())
	}
	return fmt.Sprintf("it is a %s on network %s, which %s is not on: %s",
		what, strings.Join(on, ", "), from.ShortName(), cure)
}
