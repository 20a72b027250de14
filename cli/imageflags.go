package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// imageFlags are the flags for containers, of run, service create and service update.
type imageFlags struct {
	fl                        *pflag.FlagSet
	image, pull, entrypoint   string
	readOnly, init, noResolve bool
}

func (f *imageFlags) add(fl *pflag.FlagSet) {
	f.fl = fl
	fl.StringVar(&f.image, "image", "", "run in a container of this image, on containerd; COMMAND is then optional")
	fl.StringVar(&f.pull, "pull", "missing", "when to ask the registry for the image: missing, always or never")
	fl.StringVar(&f.entrypoint, "entrypoint", "", "`program` that replaces the image's entrypoint; empty: none")
	fl.BoolVar(&f.readOnly, "read-only", false, "refuse writes to the image's files")
	fl.BoolVar(&f.init, "init", false, "reap ended child processes; without --image this is always done")
}

func (f *imageFlags) addService(fl *pflag.FlagSet) {
	f.add(fl)
	fl.BoolVar(&f.noResolve, "no-resolve-image", false, "do not tie the image's tag to its current digest")
}

// commandOrImage requires a command unless there is an image.
func commandOrImage(cmd *cobra.Command, args []string) error {
	if cmd.Flags().Changed("image") {
		return nil
	}
	return atLeast("COMMAND")(cmd, args)
}

// apply changes a spec by the flags that were given. With an image, its command becomes the container's arguments.
func (f *imageFlags) apply(t *swarmnet.TaskSpec) (err error) {
	changed := f.fl.Changed
	if changed("image") {
		ref, err := swarmnet.ParseImage(f.image)
		if err != nil {
			return fmt.Errorf("--image: %w", err)
		}
		if t.Container == nil {
			t.Container = &swarmnet.Container{}
		}
		t.Container.Image = ref.String()
	}
	c := t.Container
	if c == nil {
		return f.checkWithoutImage()
	}
	if len(t.Command) > 0 || f.fl.ArgsLenAtDash() == 1 { // "SERVICE --" returns to the image's arguments
		c.Args, t.Command = t.Command, nil
	}
	if changed("pull") {
		if c.Pull, err = swarmnet.ParsePullPolicy(f.pull); err != nil {
			return fmt.Errorf("--pull: %w", err)
		}
	}
	if changed("entrypoint") {
		c.Entrypoint = []string{f.entrypoint}
	}
	if changed("read-only") {
		c.ReadOnly = f.readOnly
	}
	if changed("init") {
		c.Init = f.init
	}
	return nil
}

func (f *imageFlags) checkWithoutImage() error {
	for _, name := range []string{"pull", "entrypoint", "read-only", "no-resolve-image"} {
		if f.fl.Changed(name) {
			return fmt.Errorf("--%s goes with --image", name)
		}
	}
	if f.fl.Changed("init") && !f.init {
		return errors.New("--init=false is not possible without --image: process 1 of a sandbox is swarmnet's")
	}
	return nil
}

// pinImage adds the current digest to the image of --image, so that all tasks of the service run the same one. A remote
// client asks the registry itself.
func (a *app) pinImage(ctx context.Context, f imageFlags, c *swarmnet.Container) error {
	if !f.fl.Changed("image") || f.noResolve {
		return nil
	}
	ref, err := swarmnet.ParseImage(c.Image)
	if err != nil || ref.Digest != "" {
		return err
	}
	if images, remote := a.images(ctx); remote == nil {
		var r *pb.ResolveImageResponse
		r, err = images.ResolveImage(ctx, &pb.ImageRequest{Image: c.Image, Pull: wire.PullPolicyToProto(c.Pull)})
		if ref.Digest = r.GetDigest(); r.GetWarning() != "" {
			fmt.Fprintln(a.stderr, "note:", r.GetWarning())
		}
	} else if c.Pull != swarmnet.PullNever {
		ref.Digest, err = containerd.Registries{}.Resolve(ctx, ref)
	}
	if err != nil {
		return fmt.Errorf("%s (--no-resolve-image leaves it to the nodes)", explain(err))
	}
	c.Image = ref.String()
	return nil
}

// commandText returns the command of a task for a table. That of a container begins with its image.
func commandText(t swarmnet.TaskSpec) string {
	if t.Container == nil {
		return strings.Join(t.Command, " ")
	}
	ref, _ := swarmnet.ParseImage(t.Image()) // the daemon has checked it
	return strings.Join(slices.Concat([]string{ref.Short()}, t.Container.Entrypoint, t.Container.Args), " ")
}
