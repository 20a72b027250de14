package ops

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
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

// NetworkGoal is the result that a command expects from the change of a network.
type NetworkGoal struct {
	Network Network
	// IsMet reports whether the network has the settings that the command has asked for.
	IsMet func(model.Network) bool
}

// AwaitNetworks waits until all live nodes have followed the changes of some networks, and then checks their goals.
// show gets each reason for which they wait longer than a second.
func (c Client) AwaitNetworks(ctx context.Context, show func(string), goals ...NetworkGoal) error {
	ids := ordered.Map(goals, func(g NetworkGoal) model.NetworkID { return g.Network.ID })
	networks, err := c.awaitChanges(ctx, show, ids)
	if err != nil {
		return err
	}
	for _, g := range goals {
		at := slices.IndexFunc(networks, func(n Network) bool { return n.ID == g.Network.ID })
		if at < 0 || !g.IsMet(networks[at].Network) {
			return g.Network.Overtaken()
		}
	}
	return nil
}

// Overtaken returns the error for a change of the network that another client has undone.
func (n Network) Overtaken() error {
	return fmt.Errorf("another client has changed network %s meanwhile: see `swarmnet network inspect %[1]s`", n.Spec.Name)
}

// AwaitEncryptAll is AwaitNetworks for a change of the cluster's Encryption.All.
func (c Client) AwaitEncryptAll(ctx context.Context, show func(string), all bool) error {
	if _, err := c.awaitChanges(ctx, show, nil); err != nil {
		return err
	}
	control, err := c.control(ctx)
	if err != nil {
		return err
	}
	cluster, err := repeat(ctx, c, isUnanswered, func() (*pb.Cluster, error) {
		return control.GetCluster(ctx, &pb.GetClusterRequest{})
	})
	if err == nil && cluster.GetSpec().GetEncryption().GetAll() != all {
		return fmt.Errorf("another client has set --encrypt-all=%t meanwhile: see `swarmnet cluster info`", !all)
	}
	return err
}

// awaitChanges returns some networks, or all without ids, as soon as none of them is changing.
func (c Client) awaitChanges(ctx context.Context, show func(string), ids []model.NetworkID) ([]Network, error) {
	control, err := c.control(ctx)
	if err != nil {
		return nil, err
	}
	var anyOf *pb.Selector
	if len(ids) > 0 {
		anyOf = Meaning(ids...)
	}
	var stall Stall
	shown := ""
	for pause := 10 * time.Millisecond; ; pause = min(pause*3/2, 500*time.Millisecond) {
		networks, err := repeat(ctx, c, isUnanswered, func() ([]Network, error) { return ClusterNetworks(ctx, control, anyOf) })
		at := slices.IndexFunc(networks, func(n Network) bool {
			return n.Changing && (len(ids) == 0 || slices.Contains(ids, n.ID))
		})
		if err != nil || at < 0 {
			return networks, err
		}
		why := networks[at].JoinedNotes()
		// Each step of a change stores the network.
		switch idle := stall.Observe(fmt.Sprint(why, networks[at].Meta.Updated), time.Now()); {
		case idle > c.Limit():
			return nil, fmt.Errorf("%s: %s; the change continues", c.NoProgress(), why)
		case idle > time.Second && why != shown:
			show(why)
			shown = why
		}
		if !wake.Sleep(ctx, pause) {
			return nil, ctx.Err()
		}
	}
}

// JoinedNotes returns the managers' notes in one line. They say what a change of the network waits for.
func (n Network) JoinedNotes() string { return strings.Join(n.Notes(), "; ") }
