package controlapi

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/auth/stackscope"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// checkScope refuses commands that exceed the caller's certificate for stacks. It judges what they would change, and not
// the request. So it covers masks, ids, rollbacks, handovers of ports and the rotation of secrets. It returns
// its trial of the first command, if it has made one.
func (s *Server) checkScope(ctx context.Context, cmds []state.Command) (first triedCommand, _ error) {
	h := rpcauth.Holder(ctx)
	if h == nil {
		return first, nil
	}
	v := s.b.View()
	for i, cmd := range cmds {
		after, result, changes := state.Apply(v, cmd, state.Meta{At: time.Now()})
		if result.Err != nil { // it must not be proposed, because a later state may accept it unchecked
			return first, Rejection(result)
		}
		for _, c := range changes {
			if err := checkChange(*h, v, after, c); err != nil {
				return first, rpcauth.Denied(err)
			}
		}
		if i == 0 {
			first = triedCommand{v, after}
		}
		v = after
	}
	return first, nil
}

func checkChange(h stackscope.Holder, before, after *state.State, c state.Change) error {
	checkOwnService := func(id model.ServiceID) error {
		svc, _ := before.Service(id)
		return h.CheckOwn("service", svc.Spec.Name)
	}
	object := c.After
	if object == nil {
		object = c.Before
	}
	switch o := object.(type) {
	case model.Service:
		was, _ := c.Before.(model.Service)
		return checkServiceChange(h, after, was, o)
	case model.Network:
		if c.After == nil {
			return h.CheckOwn("network", o.Spec.Name)
		}
		was, _ := c.Before.(model.Network)
		return checkNetworkChange(h, after, was, o)
	case model.Secret:
		if o.Kind == model.KindLogin {
			service, _, _ := strings.Cut(o.Name, "/")
			return checkOwnService(model.ServiceID(service))
		}
		if c.After == nil {
			return h.CheckOwn(o.Kind.String(), o.Name)
		}
		return h.CheckSecret(o)
	case model.Task:
		return checkOwnService(o.Service)
	case model.Slot:
		return checkOwnService(o.Service)
	case model.VolumeCopy:
		was, _ := c.Before.(model.VolumeCopy)
		if isFirstUse := !was.MayHaveData(); isFirstUse && h.Has(model.GrantVolume.Of(o.Name)) {
			return nil
		}
		return h.CheckOwn("volume", o.Name)
	}
	return fmt.Errorf("the certificate %s may not change an object of the kind %s", h.Name, c.Event().Kind)
}

// checkServiceChange checks both specs of a service. was is zero for a new one.
func checkServiceChange(h stackscope.Holder, v *state.State, was, is model.Service) error {
	if is.Removing {
		return h.CheckOwn("service", is.Spec.Name)
	}
	if was.ID != "" {
		if err := checkWithinGrants(h, v, was.Spec); err != nil {
			return err
		}
	}
	mayRollBack := is.Previous != nil && !is.Update.Settled() && !reflect.DeepEqual(is.Spec.Task, was.Spec.Task)
	if mayRollBack {
		if err := h.CheckService(*is.Previous, v); err != nil {
			return fmt.Errorf("a rollback would exceed the certificate, because %w", err)
		}
	}
	return h.CheckService(is.Spec, v)
}

// checkWithinGrants refuses a stored service to which an admin has given more than the holder could. Otherwise the
// holder could replace its image, and get all of that.
func checkWithinGrants(h stackscope.Holder, v *state.State, stored model.ServiceSpec) error {
	if err := h.CheckOwn("service", stored.Name); err != nil {
		return err
	}
	if err := h.CheckService(stored, v); err != nil {
		return fmt.Errorf("the stored service can only be inspected or removed, because %w", err)
	}
	return nil
}

// checkNetworkChange checks both specs of a network. was is zero for a new one.
func checkNetworkChange(h stackscope.Holder, v *state.State, was, is model.Network) error {
	if was.ID == "" {
		return h.CheckNetwork(is.Spec)
	}
	if err := h.CheckNetwork(was.Spec); err != nil {
		return err
	}
	if err := h.CheckNetwork(is.Spec); err != nil {
		return err
	}
	was.Spec.Labels = is.Spec.Labels
	if reflect.DeepEqual(was.Spec, is.Spec) {
		return nil
	}
	for e := range v.EndpointsByNetwork(is.ID) { // other settings can replace its tasks, or cut them off
		if t, _ := v.Task(e.Task); t.Standalone() || !h.Owns(t.ServiceName) {
			return fmt.Errorf("network %s also has %s, so the certificate %s may not change it: that needs the role operator",
				is.Spec.Name, t.ServiceName, h.Name)
		}
	}
	return nil
}

// findOwn finds an object with one of the state's Find methods, and refuses it if it is outside the caller's stacks.
// checkScope alone would come too late: that a request is invalid, or changes nothing, tells something about a spec.
func findOwn[T any](ctx context.Context, v *state.State, find func(*state.State, string) (T, *state.Rejection), ref string,
) (T, error) {
	object, err := found(find(v, ref))
	if err != nil {
		return object, err
	}
	switch o := any(object).(type) {
	case model.Service:
		err = rpcauth.CheckOwn(ctx, "service", o.Spec.Name)
	case model.Network:
		err = rpcauth.CheckOwn(ctx, "network", o.Spec.Name)
	}
	return object, err
}

// checkMayChange is checkWithinGrants for a request that affects a service without changing its spec.
func checkMayChange(ctx context.Context, v *state.State, svc model.Service) error {
	if h := rpcauth.Holder(ctx); h != nil {
		return rpcauth.Denied(checkWithinGrants(*h, v, svc.Spec))
	}
	return nil
}

// checkPath refuses a path of the nodes that the caller may not bind.
func checkPath(ctx context.Context, path string) error {
	if h := rpcauth.Holder(ctx); h != nil {
		return rpcauth.Denied(h.CheckPath(path))
	}
	return nil
}
