package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (a *app) volumeCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "volume", Short: "Manage volumes, and move them between nodes",
		Long: `Manage the volumes on this node. A volume is a named directory that outlives its containers, or an NFS
or CIFS share. The first container that mounts it creates it. An empty volume is populated with the
image's files at the mount point.`,
		Example: "  swarmnet run -d -v cache:/data redis\n  swarmnet volume ls",
	})
	cmd.AddCommand(a.volumeCreateCmd(), a.volumeLsCmd(), a.volumeInspectCmd(), a.volumeRmCmd(), a.volumePruneCmd(),
		a.volumeExportCmd(), a.volumeImportCmd(), a.volumeMoveCmd(), a.volumeForgetCmd())
	return cmd
}

func (a *app) listVolumes(ctx context.Context, _ listFlags) ([]*pb.Volume, error) {
	return a.ops().Volumes(ctx, "", false)
}

func (a *app) volumeCreateCmd() *cobra.Command {
	var (
		driver          string
		options, labels []string
	)
	cmd := &cobra.Command{Use: "create [VOLUME]", Short: "Create a volume on this node", Args: atMost("VOLUME"),
		Long: `Create a volume on this node, and print its name. With the options type, device and o, as in
mount(8), each container mounts that device. For a service, give the options in its --mount instead:
then each node creates the volume, and one on a server pins no task to its node.

With the label swarmnet.exclusive, only one container of this node at a time can write to the volume.`,
		Example: "  swarmnet volume create cache\n" +
			"  swarmnet volume create -o type=nfs -o device=:/export/media -o o=addr=192.0.2.9,nfsvers=4 media",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			name := append(args, strings.ToLower(rand.Text()))[0]
			var o model.VolumeOptions
			o.Labels, err = parse.Labels("label", labels)
			if err != nil {
				return usageError{err}
			}
			for _, option := range options {
				if err := parse.VolumeOption(&o, option); err != nil {
					return usageError{err}
				}
			}
			err = cmp.Or(parse.VolumeDriver(driver), model.ValidateVolumeName(name), o.Validate())
			if err != nil {
				return usageError{err}
			}
			images, err := a.images(cmd.Context())
			if err != nil {
				return err
			}
			if err := ownlabels.Volume.Check(o.Labels, nil); err != nil {
				return usageError{err}
			}
			req := &pb.CreateVolumeRequest{Name: name, Options: wire.VolumeOptionsToProto(&o)}
			if _, err = images.CreateVolume(cmd.Context(), req); err == nil {
				fmt.Fprintln(a.stdout, name)
			}
			return err
		}}
	cmd.Flags().StringVarP(&driver, "driver", "d", "local", "accepted for Docker compatibility; there is only local")
	cmd.Flags().StringArrayVarP(&options, "opt", "o", nil, "type=FILESYSTEM, device=SOURCE or o=OPTIONS; repeatable")
	cmd.Flags().StringArrayVar(&labels, "label", nil, "KEY=VALUE; repeatable")
	a.mustCompleteFlag(cmd, "driver", cobra.FixedCompletions([]string{"local"}, cobra.ShellCompDirectiveNoFileComp))
	a.mustCompleteFlag(cmd, "opt", completeKeys("type=", "device=", "o="))
	return cmd
}

func (a *app) volumeRmCmd() *cobra.Command {
	var force bool
	cmd := &cobra.Command{Use: "rm VOLUME…", Aliases: []string{"remove"}, Short: "Delete volumes on this node",
		Long: `Delete volumes on this node with their files. Those on a server or another device stay. No container
may mount the volumes, not even a stopped one. A volume is also in use while a service needs it, even
if that service is scaled to 0 or waits for this node.`,
		Example: "  swarmnet volume rm cache",
		Args:    atLeast("VOLUME"), ValidArgsFunction: completeListed(a.listVolumes, (*pb.Volume).GetName),
		RunE: func(cmd *cobra.Command, args []string) error {
			images, err := a.images(cmd.Context())
			if err != nil {
				return err
			}
			remove := images.RemoveVolume
			if force {
				remove = images.ForceRemoveVolume
			}
			return a.eachAtOnce(args, func(ref string) error {
				_, err := remove(cmd.Context(), &pb.ObjectRef{Ref: ref})
				return err
			})
		}}
	cmd.Flags().BoolVar(&force, "force", false, "delete the data even if a service needs it")
	return cmd
}

func (a *app) volumeForgetCmd() *cobra.Command {
	return &cobra.Command{Use: "forget VOLUME [NODE]", Short: "Give up a volume's data that is gone",
		Long: `Services wait for a volume whose directory has vanished, or whose node was removed. This command gives
that data up, so they start without it. It deletes no file, and refuses if the data is back.`,
		Example: "  swarmnet volume forget lostdata", Args: atLeast("VOLUME"),
		ValidArgsFunction: a.completeVolumeAndNode,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 2 || a.node != "" {
				return usagef("expected one volume, and optionally its node as the second argument")
			}
			control, err := a.control(cmd.Context())
			if err != nil {
				return err
			}
			req := &pb.ForgetVolumeRequest{Name: args[0], Node: append(args, "")[1]}
			forgotten, err := control.ForgetVolume(cmd.Context(), req)
			for _, node := range forgotten.GetNodes() {
				fmt.Fprintf(a.stdout, "forgot the data of volume %s on %s\n", args[0], printable(node))
			}
			return err
		}}
}

func (a *app) completeVolumeAndNode(cmd *cobra.Command, args []string, prefix string,
) ([]string, cobra.ShellCompDirective) {
	return a.complete(2, []names{volumeNames, nodeNames}[min(len(args), 1)])(cmd, args, prefix)
}

func (a *app) volumePruneCmd() *cobra.Command {
	flags := pruneFlags{kind: ops.PruneOfVolumes}
	cmd := &cobra.Command{Use: "prune", Short: "Delete the unused volumes on this node", Args: exactly(),
		Long: `Delete the anonymous volumes on this node that no container mounts and no service needs, and list them.
With --all, also delete unused named volumes. If no manager is reachable, only empty ones are deleted.
Like docker volume prune. If there is no terminal for the confirmation, --force is needed.`,
		Example:           "  swarmnet volume prune --force\n  swarmnet volume prune -af --filter label=env=test",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			p, err := flags.confirm(a, func(p ops.Prune) string {
				which := map[bool]string{false: "anonymous volumes", true: "volumes"}[p.All]
				return "this deletes the unused " + which + " of this node with their data"
			})
			if err != nil {
				return err
			}
			images, err := a.images(cmd.Context())
			if err != nil {
				return err
			}
			pruned, err := ops.PruneVolumes(cmd.Context(), images, p)
			return a.showPruned("Volumes", pruned, err)
		}}
	cmd.Flags().BoolVarP(&flags.all, "all", "a", false, "also delete named volumes")
	flags.add(a, cmd)
	return cmd
}
