package floatloop

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/ingress/floating"
	floatingkernel "github.com/swarmnet/swarmnet/ingress/floating/kernel"
	"github.com/swarmnet/swarmnet/model"
)

// step steps the elections that are due, and carries out their results. It returns the time of the next step, or zero.
func (r *run) step(ctx context.Context, now time.Time, heard []floatingkernel.Heard) (next time.Time) {
	r.mu.Lock()
	w, closing, kicked := r.world, r.closing, r.kicked
	r.kicked = false
	r.mu.Unlock()
	if w == nil {
		return next
	}
	listed := r.seen == nil || r.seen.Stored != w.Stored || !slices.EqualFunc(r.seen.Addresses, w.Addresses, sameLink)
	holds := slices.ContainsFunc(r.desired.Wants, func(w floating.Want) bool { return w.Hold })
	read := listed || kicked || !now.Before(r.readAt) || holds && floating.Stalled(r.stepped, now)
	if read && len(w.Addresses) > 0 {
		view, err := r.cfg.Host.Read()
		r.readAt = r.nextReading(now)
		if err != nil {
			r.cfg.Logger.Warn("cannot read the host's links for floating IPs", "err", err)
			return now.Add(time.Second)
		}
		r.view = view
	}
	all := read || w != r.seen || closing != r.wasClosed
	if all {
		r.updateInputs(w, closing, read)
	}
	r.seen, r.wasClosed, r.stepped = w, closing, now
	var stepped []*address
	changed := listed
	for _, spec := range w.Addresses {
		a := r.addresses[spec.ID]
		if frames := r.framesFor(a, heard); all || len(frames) > 0 || !now.Before(a.out.Next) {
			stepped = append(stepped, a)
			changed = r.stepOne(now, a, frames) || changed
		}
	}
	r.save()
	r.listen()
	check := read && (len(r.desired.Wants) > 0 || r.err != nil)
	if changed || check || slices.ContainsFunc(stepped, (*address).renews) {
		r.apply(ctx, now, !changed)
	}
	if changed {
		r.readAt = now // the view lacks our own changes
	}
	for _, a := range stepped {
		r.hooks.follow(ctx, a)
		r.lan.Send(a.in.Link, a.out.Send)
		for _, id := range a.out.Ping {
			r.ping(now, id)
		}
		a.out.Send, a.out.Renew = nil, false
	}
	r.tell(all)
	if len(w.Addresses) > 0 {
		next = r.readAt
	}
	for _, a := range r.addresses {
		if a.out.Next.Before(next) {
			next = a.out.Next
		}
	}
	return next
}

func (a *address) renews() bool { return a.out.Renew }

func sameLink(a, b model.FloatingAddress) bool {
	return a.ID == b.ID && a.Spec.Interface == b.Spec.Interface
}

// updateInputs starts and ends elections, and computes the input of each.
func (r *run) updateInputs(w *World, closing, read bool) {
	sameStanding := r.seen != nil && r.seen.sameStanding(w)
	for id := range r.addresses {
		if !slices.ContainsFunc(w.Addresses, func(a model.FloatingAddress) bool { return a.ID == id }) {
			r.addresses[id].endCall()
			delete(r.addresses, id)
			r.cfg.Publish(id, nil)
		}
	}
	var sharers []*floating.Input
	for _, spec := range w.Addresses {
		a := r.addresses[spec.ID]
		if a == nil {
			a = r.newAddress(spec)
			r.addresses[spec.ID] = a
		}
		in := &a.in
		if !sameStanding {
			in.Standing = floating.StandingOf(spec, w.Self, w.Nodes, w.Liveness)
		}
		in.Address, in.Self, in.Nodes, in.Rows = spec, w.Self, w.Liveness, floating.DecodeRows(w.Rows[spec.ID], w.Self)
		in.Stored, in.Manager, in.Closing = w.Stored, w.Manager, closing
		in.Members = w.Nodes
		in.HasHook = r.cfg.Hook != ""
		in.Link, in.NoLink = r.view.LinkFor(spec.Spec)
		in.Has, in.Ready = r.view.Has(in.Link.Index, spec.Spec.IPs), w.Ready
		if read && in.Link.Index != 0 {
			a.unrouted = r.cfg.Host.Unrouted(in.Link, spec.Spec.IPs)
		}
		in.Fitness = w.Fitness[spec.ID]
		in.Fitness.Faults |= a.unrouted
		if !w.Ready {
			in.Fitness.Faults |= floating.Unapplied
		}
		if !spec.Spec.Routed && floating.UsesARP(spec.Spec.IPs) {
			sharers = append(sharers, in)
		}
	}
	for _, in := range sharers {
		in.Budget, in.Sharers = r.cfg.Host.Budget, len(sharers)
	}
}

func (r *run) framesFor(a *address, heard []floatingkernel.Heard) (frames []floating.Frame) {
	for _, f := range heard {
		if f.Link == a.in.Link.Index && slices.Contains(a.in.Address.Spec.IPs, f.IP) && !r.view.IsOwn(f.From) {
			frames = append(frames, f.Frame)
		}
	}
	return frames
}

// stepOne steps an election, and reports whether it wants another state of the kernel.
func (r *run) stepOne(now time.Time, a *address, frames []floating.Frame) bool {
	was, conflicts := a.out, a.Conflicts
	a.in.Pongs, a.in.Received = r.pings.pongs(), 0
	if was.Count && len(r.seen.Nodes) > 1 {
		a.in.Received = r.cfg.Host.Received(a.in.Link.Index)
	}
	held := a.holds()
	a.collectCall(now)
	a.out = a.Step(now, a.in, frames)
	name := a.in.Address.Spec.Name
	switch holds := a.holds(); {
	case holds && !held:
		r.cfg.Logger.Info("this node holds a floating IP", "address", name, "link", a.in.Link.Name)
	case !holds && held:
		r.cfg.Logger.Info("this node has given up a floating IP", "address", name)
	case a.Conflicts > conflicts:
		r.cfg.Logger.Info("another host answers for a floating IP", "address", name)
	}
	if a.out.Problem != was.Problem && a.out.Problem != "" {
		r.cfg.Logger.Warn("a floating IP has a problem", "address", name, "problem", a.out.Problem)
	}
	return !a.out.Want.Equal(was.Want)
}

// listen opens and closes sockets. A node that cannot hear the LAN must not answer on it.
func (r *run) listen() {
	addrs := map[int][]netip.Addr{}
	for _, spec := range r.seen.Addresses {
		if a := r.addresses[spec.ID]; a.out.Listen {
			addrs[a.in.Link.Index] = append(addrs[a.in.Link.Index], spec.Spec.IPs...)
		}
	}
	r.listenErr = r.lan.Listen(addrs)
}

// tell passes the results on to gossip, the managers and Status, if there may be new ones.
func (r *run) tell(all bool) {
	changed := all
	for id, a := range r.addresses {
		same := a.out.Row.Equal(a.told.Row) && a.out.Problem == a.told.Problem && a.Conflicts == a.toldConflicts
		sameClaim := a.out.Claim == a.told.Claim && a.out.Want.Hold == a.told.Want.Hold
		if all || !same || !sameClaim || a.out.Unfit != a.told.Unfit {
			r.cfg.Publish(id, a.out.Row.Encode())
			a.told, a.toldConflicts, changed = a.out, a.Conflicts, true
		}
	}
	if !changed {
		return
	}
	var status []Status
	var reports []model.FloatingReport
	for _, spec := range r.seen.Addresses {
		a := r.addresses[spec.ID]
		status = append(status, Status{spec, a.holds(), a.Takeovers, a.Conflicts, a.out.Unfit})
		report := model.FloatingReport{Address: spec.ID, Problem: a.out.Problem, Claim: a.out.Claim}
		if a.holds() {
			report.Interface = a.in.Link.Name
		}
		if report.Interface != "" || report.Problem != "" || report.Claim.Strength > 0 {
			reports = append(reports, report)
		}
	}
	r.mu.Lock()
	r.status = status
	r.mu.Unlock()
	if len(status) > 0 {
		r.cfg.Report(reports)
	}
}
