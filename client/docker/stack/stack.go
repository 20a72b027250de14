// Package stack deploys and removes stacks. A stack is the objects that have its name in a label, so the cluster keeps
// nothing else about it, and a deploy that was interrupted is finished by the next. The package prints nothing.
package stack

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	// pollPeriod is the interval between two readings of tasks that are to end.
	pollPeriod = 200 * time.Millisecond
	// quietStop is how long a removal waits for a task with a long grace period before it says so.
	quietStop = 3 * time.Second
)

// CheckName returns an error if a stack cannot have a name.
func CheckName(name string) error {
	// The name begins those of the stack's services, which are host names.
	const alnum = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	if strings.IndexAny(name, alnum) != 0 || strings.Trim(name, alnum+"-_") != "" {
		if ext := path.Ext(name); ext == ".yml" || ext == ".yaml" {
			return fmt.Errorf("%q is a file, not the name of a stack: use `swarmnet stack deploy -c FILE NAME`", name)
		}
		return fmt.Errorf("%q is not the name of a stack: expected a letter or digit, then also - and _", name)
	}
	return nil
}

// Of returns the name of the stack to which an object with these labels belongs, or "".
func Of(labels map[string]string) string { return labels[compose.LabelStack] }

// objects are those of a cluster, or some of them.
type objects struct {
	services []ops.Service
	networks []ops.Network
	secrets  []model.Secret // with the configs
}

// of returns the objects of a stack. A node's own networks are none, even if Docker's label is on them.
func (o objects) of(name string) objects {
	return objects{
		only(o.services, func(s ops.Service) bool { return Of(s.Spec.Labels) == name }),
		only(o.networks, func(n ops.Network) bool { return Of(n.Spec.Labels) == name && !n.Local }),
		only(o.secrets, func(s model.Secret) bool { return Of(s.Labels) == name }),
	}
}

// withRuns adds the runs of the services, which the managers remove along with them.
func (o objects) withRuns(all objects) objects {
	runs := only(all.services, func(run ops.Service) bool {
		isItsService := func(s ops.Service) bool { return s.ID == run.Spec.Task.RunOf.Service }
		return run.Spec.IsRun() && slices.ContainsFunc(o.services, isItsService)
	})
	o.services = slices.Concat(o.services, runs)
	return o
}

func only[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool { return !keep(v) })
}

// explained returns an error with the text of a gRPC status, which would be lost among joined errors.
func explained(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("cannot %s: %s", what, ops.Message(err))
}

// Removing has the settings of Remove.
type Removing struct {
	Wait    bool // until the tasks have stopped
	Volumes bool // delete them, too; this needs Wait
	// Begin gets each change before it is made. Several goroutines call it.
	Begin func(Change)
	// Note gets a line for each volume that stays in spite of Volumes, for each node that is down, and for each
	// service that uses a long grace period.
	Note func(string)
}

// Remove removes the objects of a stack, and reports whether there were any.
func Remove(ctx context.Context, c ops.Client, name string, how Removing) (bool, error) {
	labelled := ops.Labelled(Label(name))
	all, err := read(ctx, c, labelled, labelled, labelled)
	if err != nil {
		return false, err
	}
	own := all.of(name)
	var volumes []nodeVolume
	if how.Volumes {
		var borrowed []nodeVolume
		if volumes, borrowed, err = own.findVolumes(ctx, c, name); err != nil {
			return false, err
		}
		if err := checkMayRemove(ctx, c, volumes); err != nil {
			return false, err
		}
		for _, v := range borrowed {
			how.Note(fmt.Sprintf("volume %s on %s stays, because stack %s has not created it",
				v.name, v.nodeName, name))
		}
	}
	var stopping []model.Task
	noteNode := eachOnce(how.Note)
	if how.Wait {
		if stopping, err = liveTasks(ctx, c, name, noteNode); err != nil {
			return false, err
		}
	}
	err = own.removeServices(ctx, c, how.Begin)
	if err == nil && how.Wait {
		waiting, stopWaiting := context.WithCancel(ctx)
		var watcher sync.WaitGroup
		watcher.Go(func() { noteDownNodes(waiting, c, name, noteNode) })
		err = own.withRuns(all).awaitStopped(ctx, c, stopping, how.Note)
		stopWaiting()
		watcher.Wait()
	}
	if err == nil {
		err = own.removeRest(ctx, c, true, how.Begin, func(err error) error { return err })
	}
	if err == nil {
		err = removeVolumes(ctx, c, volumes, how.Begin)
	}
	return len(own.removals())+len(volumes)+len(stopping) > 0, err
}

// removals returns the changes that remove the objects.
func (o objects) removals() (out []Change) {
	for _, s := range o.services {
		out = append(out, Change{Action: Removal, Kind: kindService, Name: s.Spec.Name})
	}
	for _, s := range o.secrets {
		out = append(out, Change{Action: Removal, Kind: s.Kind.String(), Name: s.Name})
	}
	for _, n := range o.networks {
		out = append(out, Change{Action: Removal, Kind: kindNetwork, Name: n.Spec.Name})
	}
	return out
}

func (o objects) removeServices(ctx context.Context, c ops.Client, begin func(Change)) error {
	conn, err := c.Dial(ctx)
	if err != nil {
		return err
	}
	remove := func(s ops.Service) error {
		_, err := pb.NewControlClient(conn).RemoveService(ctx, &pb.ObjectRef{Ref: string(s.ID)})
		return explained("remove service "+s.Spec.Name, unlessGone(err))
	}
	for _, round := range sidecarsFirst(o.services) {
		for _, s := range round {
			begin(Change{Action: Removal, Kind: kindService, Name: s.Spec.Name})
		}
		if err := parallel.Each(round, remove); err != nil {
			return err
		}
	}
	return nil
}

func unlessGone(err error) error {
	if ops.IsNotFound(err) {
		return nil
	}
	return err
}

// removeRest removes the secrets, configs and networks. If force is set, a previous spec does not hold a secret back.
// inUse decides about the error for an object that is still in use.
func (o objects) removeRest(ctx context.Context, c ops.Client, force bool, begin func(Change),
	inUse func(error) error) error {
	remove := func(kind, name string, do func() error) error {
		err := unlessGone(do())
		if wire.ErrorInfoOf(err).Reason == wire.ReasonInUse {
			return inUse(errors.New(ops.Message(err)))
		}
		return explained("remove "+kind+" "+name, err)
	}
	var removals []func() error
	for _, s := range o.secrets {
		begin(Change{Action: Removal, Kind: s.Kind.String(), Name: s.Name})
		removals = append(removals, func() error {
			return remove(s.Kind.String(), s.Name, func() error { return c.RemoveSecret(ctx, s.Kind, s.Name, force) })
		})
	}
	for _, n := range o.networks {
		begin(Change{Action: Removal, Kind: kindNetwork, Name: n.Spec.Name})
		removals = append(removals, func() error {
			return remove(kindNetwork, n.Spec.Name, func() error { return c.RemoveNetwork(ctx, n) })
		})
	}
	return parallel.Each(removals, func(do func() error) error { return do() })
}
