package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/storage/volumetar"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// symlinkTimeout limits the wait for the symbolic links of another container's folder to resolve, because its file
// server may be down.
const symlinkTimeout = 2 * time.Second

// exportFolder sends the source of a writable bind, which may be a single file.
func (s transferServer) exportFolder(req *pb.ExportVolumeRequest, stream pb.Transfer_ExportVolumeServer) error {
	ctx, source := stream.Context(), filepath.Clean(req.GetName())
	if req.GetPause() == req.GetForce() || req.GetVerify() {
		return badRequest(errors.New("a folder needs either pause or force, and cannot be verified"))
	}
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return err
	}
	if !slices.Contains(s.boundFolders(a), source) {
		return status.Errorf(codes.FailedPrecondition,
			"no container on %s keeps data in %q: name the source of a writable bind mount", s.d.cfg.Hostname, source)
	}
	resolved, err := filepath.EvalSymlinks(source)
	if errors.Is(err, os.ErrNotExist) {
		return status.Errorf(codes.NotFound, "node %s has no %q", s.d.cfg.Hostname, source)
	} else if err != nil {
		return engineErrorToStatus(err)
	}
	pack := func(w io.Writer) error { return volumetar.PackPath(ctx, w, source) }
	if req.GetForce() {
		return sendArchive(stream, pack)
	}
	isWriter := s.newWriterTest(resolved)
	isStopping := func(sb model.Sandbox) bool { return isActive(sb) && !sb.Wanted && isWriter(sb) }
	if err := awaitNoSandbox(ctx, a, isStopping); err != nil {
		return err
	}
	return s.sendPaused(a, stream, pausedCopy{what: fmt.Sprintf("%q", source), isWriter: isWriter, pack: pack})
}

// boundFolders returns the paths that the node's containers bind for writing, and the paths that its volumes bind.
func (s transferServer) boundFolders(a *agent.Agent) (paths []string) {
	_, ended := a.TasksWithEnded() // such as a job's, or those of a drained node
	for _, sb := range append(allSandboxes(a), ended...) {
		paths = append(paths, binds.Written(sb.Spec.Task)...)
	}
	names, _ := s.d.containers.VolumeNames() // after an error, fewer paths are allowed
	for _, name := range names {
		paths = append(paths, s.bindSourceOfVolume(name))
	}
	for i, path := range paths {
		paths[i] = filepath.Clean(path)
	}
	return paths
}

// bindSourceOfVolume returns the folder that a volume with the option o=bind stands for, or "".
func (s transferServer) bindSourceOfVolume(volume string) string {
	o, _ := s.d.containers.VolumeOptions(volume) // no container starts with damaged options
	options := strings.Split(o.Options, ",")
	if slices.Contains(options, "bind") || slices.Contains(options, "rbind") {
		return o.Device
	}
	return ""
}

// newWriterTest returns a function that reports whether a container may write in, above or below the path resolved,
// which has no symbolic links. The function caches its answers, because it is called repeatedly during the pause. Any
// goroutine may call it.
func (s transferServer) newWriterTest(resolved string) func(model.Sandbox) bool {
	overlaps := func(path string) bool {
		target, _ := s.d.symlinkCalls.Do(path, symlinkTimeout, func() string {
			target, _ := filepath.EvalSymlinks(path)
			return target
		})
		return binds.Overlap(cmp.Or(target, path), resolved)
	}
	var mu sync.Mutex
	answers := map[string]bool{}
	return func(sb model.Sandbox) bool {
		mu.Lock()
		defer mu.Unlock()
		id := string(sb.ID)
		if _, known := answers[id]; !known {
			paths := binds.Written(sb.Spec.Task)
			for _, name := range sb.Spec.Task.WritableVolumes() {
				paths = append(paths, cmp.Or(s.bindSourceOfVolume(name), s.d.containers.VolumePath(name)))
			}
			answers[id] = slices.ContainsFunc(paths, overlaps)
		}
		return answers[id]
	}
}
