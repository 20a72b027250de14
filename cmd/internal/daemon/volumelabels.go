package daemon

import (
	"context"
	"io"
	"maps"

	"github.com/swarmnet/swarmnet/internal/storage/volumetar"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// packVolume writes the archive of a volume, with its labels.
func (s transferServer) packVolume(ctx context.Context, w io.Writer, name string) error {
	o, err := s.d.containers.VolumeOptions(name)
	if err != nil {
		return err
	}
	return volumetar.PackVolume(ctx, w, s.d.containers.VolumePath(name), volumetar.Origin{Name: name, Labels: o.Labels})
}

// importedLabels returns the labels for an imported volume. start is the first message of the import, and its labels
// win. Otherwise the volume gets those in the archive, in addition to the ones that it has. An empty result keeps its
// labels.
//
// A copy under another name does not get the labels in the archive. A prune, or the removal of the original's stack,
// would otherwise delete the copy.
func (s transferServer) importedLabels(start *pb.ImportVolumeStart, origin volumetar.Origin) map[string]string {
	valid := model.VolumeOptions{Labels: origin.Labels}.Validate() == nil
	if len(start.GetLabels()) > 0 || origin.Name != start.GetName() || !valid {
		return start.GetLabels()
	}
	existing, _ := s.d.containers.VolumeOptions(origin.Name) // checkTransfer has reported any error
	labels := map[string]string{}
	maps.Copy(labels, origin.Labels)
	maps.Copy(labels, existing.Labels)
	return labels
}
