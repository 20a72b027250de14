package ops

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// ChangeNetwork begins a change of a network's settings. edit changes a copy of the current spec, and may be called
// several times. Without a difference, nothing is sent.
func (c Client) ChangeNetwork(ctx context.Context, n Network, edit func(*model.NetworkSpec) error) error {
	if n.Local {
		return fmt.Errorf("network %s is a %s network of this node: only networks of the cluster change their settings",
			n.Spec.Name, n.Spec.Driver)
	}
	control, err := c.control(ctx)
	if err != nil {
		return err
	}
	return RepeatEdit(ctx, func() error {
		now, err := control.GetNetwork(ctx, &pb.ObjectRef{Ref: string(n.ID)})
		if err != nil {
			return err
		}
		spec, err := wire.NetworkSpecFromProto(now.GetSpec())
		if err != nil {
			return err
		}
		was := wire.NetworkSpecToProto(spec)
		if err := edit(&spec); err != nil {
			return err
		}
		req := &pb.UpdateNetworkRequest{Ref: string(n.ID), Spec: wire.NetworkSpecToProto(spec)}
		req.UpdateMask = wire.ChangedFields(was, req.GetSpec())
		paths := req.GetUpdateMask().GetPaths()
		if len(paths) == 0 {
			return nil
		}
		if slices.Contains(paths, "labels") || slices.Contains(paths, "options") { // only these depend on what was read
			req.Version = now.GetMeta().GetUpdated()
		}
		_, err = control.UpdateNetwork(ctx, req)
		return err
	})
}

// networkPatience is how long a change of a network may wait for the same thing before a command gives up.
const networkPatience = 2 * time.Minute

// AwaitNetworks waits until all live nodes have followed the changes of some networks, or of all without ids. show gets
// each reason for which they wait longer than a second.
func (c Client) AwaitNetworks(ctx context.Context, show func(string), ids ...model.NetworkID) error {
	control, err := c.control(ctx)
	if err != nil {
		return err
	}
	var why, shown string
	since := time.Now()
	for pause := 10 * time.Millisecond; ; pause = min(pause*3/2, 500*time.Millisecond) {
		notes, err := changeNotes(ctx, control, ids)
		switch {
		case err != nil && !isUnanswered(err):
			return err
		case err != nil:
			notes = []string{Message(err)}
		case len(notes) == 0:
			return nil
		}
		switch now := notes[0]; {
		case now != why:
			why, since = now, time.Now()
		case time.Since(since) > networkPatience:
			return fmt.Errorf("%s; it goes on by itself", why)
		case time.Since(since) > time.Second && why != shown:
			show(why)
			shown = why
		}
		if !wake.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

// changeNotes returns the managers' notes for each of some networks that is changing.
func changeNotes(ctx context.Context, control pb.ControlClient, ids []model.NetworkID) (notes []string, err error) {
	var anyOf *pb.Selector
	if len(ids) > 0 {
		anyOf = Meaning(ids...)
	}
	networks, err := ClusterNetworks(ctx, control, anyOf)
	if err != nil {
		return nil, err
	}
	for _, n := range networks {
		if n.Changing && (len(ids) == 0 || slices.Contains(ids, n.ID)) {
			notes = append(notes, n.JoinedNotes())
		}
	}
	return notes, nil
}

// JoinedNotes returns the managers' notes in one line. They say what a change of the network waits for.
func (n Network) JoinedNotes() string { return strings.Join(n.Notes(), "; ") }
