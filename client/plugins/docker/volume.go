package docker

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"path/filepath"

	"github.com/swarmnet/swarmnet/model"
)

// VolumeDir returns the directory that has the files of a volume of the engine, if that volume exists. If the engine
// does not answer, it assumes the default location.
func VolumeDir(ctx context.Context, socket, name string) string {
	var volume struct{ Mountpoint string }
	err := newAPI(socket).call(ctx, http.MethodGet, "/volumes/"+url.PathEscape(name), nil, &volume)
	if err == nil || errors.Is(err, errNotFound) {
		return volume.Mountpoint
	}
	return DefaultVolumeDir(name)
}

// DefaultVolumeDir returns the directory of a volume in an engine with the default data directory.
func DefaultVolumeDir(name string) string { return filepath.Join(model.DockerVolumes, name, "_data") }
