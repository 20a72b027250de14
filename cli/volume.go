package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) volumeCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "volume", Short: "Manage the volumes of this node",
		Long: `Manage the volumes of this node. A volume is a named directory that outlives its containers. The
first container that mounts it creates it, with the image's files at that place.`,
		Example: "  swarmnet run -d --image redis -v cache:/data\n  swarmnet volume ls",
	})
	cmd.AddCommand(a.volumeLsCmd(), a.volumeRmCmd())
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
		row: func(v *pb.Volume, noTrunc bool) row {
			return row{v.GetName(), v.GetPath(), truncate(strings.Join(v.GetUsers(), ", "), 40, noTrunc)}
		},
	})
}

func (a *app) volumeRmCmd() *cobra.Command {
	return &cobra.Command{Use: "rm VOLUME…", Aliases: []string{"remove"}, Short: "Delete volumes of this node",
		Long:    "Delete volumes of this node with their files. No sandbox may mount them, not even a stopped one.",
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
