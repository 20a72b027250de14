package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/cli/dockerview"
	"github.com/swarmnet/swarmnet/cli/parse"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (a *app) volumeCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "volume", Short: "Manage the volumes of this node",
		Long: `Manage the volumes of this node. A volume is a named directory that outlives its containers, or a
share of NFS or CIFS. The first container that mounts it creates it. An empty one gets the image's
files at that place.`,
		Example: "  swarmnet run -d --image redis -v cache:/data\n  swarmnet volume ls",
	})
	cmd.AddCommand(a.volumeCreateCmd(), a.volumeLsCmd(), a.volumeInspectCmd(), a.volumeRmCmd())
	return cmd
}

func (a *app) listVolumes(ctx context.Context, _ bool) ([]*pb.Volume, error) {
	images, err := a.images(ctx)
	if err != nil {
		return nil, err
	}
	list, err := images.ListVolumes(ctx, &pb.ListVolumesRequest{})
	return list.GetVolumes(), err
}

func (a *app) volumeLsCmd() *cobra.Command {
	type row struct{ Name, Mountpoint, UsedBy string }
	return lsCmd(a, lister[*pb.Volume, row]{
		short:   "List the volumes of this node",
		long:    "List the volumes of this node, with their directories and the sandboxes that mount them.",
		example: "  swarmnet volume ls",
		columns: []column[row]{{"VOLUME NAME", "Name"}, {"MOUNTPOINT", "Mountpoint"}, {"USED BY", "UsedBy"}},
		quiet:   func(r row) string { return r.Name }, quietText: "names only", list: a.listVolumes,
		filters: map[string]filterFunc[*pb.Volume]{
			"name":     func(v *pb.Volume, part string) bool { return strings.Contains(v.GetName(), part) },
			"label":    func(v *pb.Volume, label string) bool { return hasLabel(v.GetOptions().GetLabels(), label) },
			"dangling": func(v *pb.Volume, is string) bool { return (len(v.GetUsers()) == 0) == (is == "true") },
		},
		values: map[string][]string{"dangling": {"true", "false"}},
		row: func(v *pb.Volume, noTrunc bool) row {
			return row{v.GetName(), v.GetPath(), truncate(strings.Join(v.GetUsers(), ", "), 40, noTrunc)}
		},
	})
}

func (a *app) volumeCreateCmd() *cobra.Command {
	var (
		driver          string
		options, labels []string
	)
	cmd := &cobra.Command{Use: "create [VOLUME]", Short: "Create a volume on this node", Args: atMost("VOLUME"),
		Long: `Create a volume on this node, and print its name. With the options type, device and o, as in
mount(8), each container mounts that device. For a service, give the options in its --mount instead:
then each node creates the volume, and one on a server pins no task to its node.`,
		Example: "  swarmnet volume create cache\n" +
			"  swarmnet volume create -o type=nfs -o device=:/export/media -o o=addr=192.0.2.9,nfsvers=4 media",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			name := append(args, strings.ToLower(rand.Text()))[0]
			var o swarmnet.VolumeOptions
			o.Labels, err = parse.Labels("label", labels)
			for _, option := range options {
				err = cmp.Or(err, parse.VolumeOption(&o, option))
			}
			err = cmp.Or(err, parse.VolumeDriver(driver), swarmnet.ValidateVolumeName(name), o.Validate())
			if err != nil {
				return usageError{err}
			}
			images, err := a.images(cmd.Context())
			if err != nil {
				return err
			}
			req := &pb.CreateVolumeRequest{Name: name, Options: wire.VolumeOptionsToProto(&o)}
			if _, err = images.CreateVolume(cmd.Context(), req); err == nil {
				fmt.Fprintln(a.stdout, name)
			}
			return err
		}}
	cmd.Flags().StringVarP(&driver, "driver", "d", "local", "accepted as in Docker; there is only local")
	cmd.Flags().StringArrayVarP(&options, "opt", "o", nil, "type=FILESYSTEM, device=SOURCE or o=OPTIONS; repeatable")
	cmd.Flags().StringArrayVar(&labels, "label", nil, "KEY=VALUE; repeatable")
	a.mustCompleteFlag(cmd, "driver", cobra.FixedCompletions([]string{"local"}, cobra.ShellCompDirectiveNoFileComp))
	a.mustCompleteFlag(cmd, "opt", completeKeys("type=", "device=", "o="))
	return cmd
}

// volumeInfo has the fields of `docker volume inspect`, and the volume's users.
type volumeInfo struct {
	Name, Driver, Scope, Mountpoint string
	Labels, Options                 map[string]string
	UsedBy                          []string
}

func (a *app) volumeInspectCmd() *cobra.Command {
	get := func(ctx context.Context, name string) (any, error) {
		all, err := a.listVolumes(ctx, false)
		for _, v := range all {
			if v.GetName() == name {
				o := cmp.Or(wire.VolumeOptionsFromProto(v.GetOptions()), &swarmnet.VolumeOptions{})
				return volumeInfo{
					name, "local", "local", v.GetPath(), o.Labels, dockerview.DriverOptions(*o), v.GetUsers(),
				}, nil
			}
		}
		return nil, cmp.Or(err, fmt.Errorf("volume %q: this node does not have it: see `swarmnet volume ls`", name))
	}
	cmd := inspectCmd(a, "VOLUME", "Show all fields of volumes of this node",
		completeListed(a.listVolumes, (*pb.Volume).GetName), get)
	cmd.Long = "Show all fields of volumes of this node, as a JSON array. If a volume has a device, its Mountpoint\n" +
		"stays empty: only the containers have the mount."
	cmd.Example = "  swarmnet volume inspect cache"
	return cmd
}

func (a *app) volumeRmCmd() *cobra.Command {
	return &cobra.Command{Use: "rm VOLUME…", Aliases: []string{"remove"}, Short: "Delete volumes of this node",
		Long: "Delete volumes of this node with their files. Those on a server or another device stay. No sandbox\n" +
			"may mount the volumes, not even a stopped one.",
		Example: "  swarmnet volume rm cache",
		Args:    atLeast("VOLUME"), ValidArgsFunction: completeListed(a.listVolumes, (*pb.Volume).GetName),
		RunE: func(cmd *cobra.Command, args []string) error {
			images, err := a.images(cmd.Context())
			if err != nil {
				return err
			}
			return a.each(args, func(ref string) error {
				_, err := images.RemoveVolume(cmd.Context(), &pb.ObjectRef{Ref: ref})
				return err
			})
		}}
}
