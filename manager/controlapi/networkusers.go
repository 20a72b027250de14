package controlapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// endingWait bounds the wait of a removal for tasks to stop. It covers draining and the default grace period.
const endingWait = 30 * time.Second

// awaitEndingUsers waits while an object is only used by tasks that are being stopped. users returns the names of their
// services. If the time is over first, awaitEndingUsers returns these.
func (s *Server) awaitEndingUsers(ctx context.Context, users func(*state.State) []string) []string {
	limit := endingWait
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)-answerEarly)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		changed := s.b.Changed()
		ending := users(s.b.View())
		if len(ending) == 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return ending
		case <-changed:
			time.Sleep(waitPause)
		}
	}
}

// endingUsers returns the names of the services that are leaving a network. It returns nil if any user stays.
func endingUsers(v *state.State, n model.Network) []string {
	var names []string
	for s := range v.Shared().Services() {
		wants := s.On(n.ID) || n.Spec.Ingress && s.Spec.PublishesIngress()
		if wants && !s.Removing {
			return nil
		}
		if s.On(n.ID) || len(s.VIPOn(n.ID)) > 0 {
			names = append(names, s.Spec.Name)
		}
	}
	for e := range v.EndpointsByNetwork(n.ID) {
		t, ok := v.Task(e.Task)
		if s, _ := v.Service(t.Service); !ok || t.Standalone() || t.Wanted() && !s.Removing {
			return nil
		}
		names = append(names, t.ServiceName)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// stillEnding rewords the refusal to remove a network, if its users are being stopped already.
func stillEnding(err error, n model.Network, services []string) error {
	if len(services) == 0 || wire.ErrorInfoOf(err).Reason != wire.ReasonInUse {
		return err
	}
	st := status.Convert(err).Proto()
	st.Message = fmt.Sprintf("network %s is in use by tasks of %s that are still stopping: try again later",
		n.Spec.Name, strings.Join(services, ", "))
	return status.ErrorProto(st)
}
