// Package hostpath tells whether this machine has the sources of bind mounts, and whether others share them.
package hostpath

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/hang"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// MaxPaths limits one request, because the response grows with the number of nodes.
const MaxPaths = 256

// These limits are below the time for which a manager waits.
const (
	pathTimeout = 4 * time.Second
	findTimeout = pathTimeout + time.Second/2
)

// Find answers the question of a manager. The directory records has the choices of this node.
func Find(req *pb.FindPathsRequest, records string) *pb.NodePaths {
	var own hang.Calls[*pb.NodePaths] // the session cannot reconnect before it has the answer
	if out, ok := own.Do("", findTimeout, func() *pb.NodePaths { return find(req, records) }); ok {
		return out
	}
	return &pb.NodePaths{Error: "a file system does not answer"}
}

func find(req *pb.FindPathsRequest, records string) *pb.NodePaths {
	if err := hang.Check(pathTimeout, req.GetPaths()...); err != nil {
		return &pb.NodePaths{Error: err.Error()}
	}
	out := &pb.NodePaths{}
	if req.GetEndTest() {
		removeTokens(req)
		return out
	}
	for _, path := range req.GetPaths() {
		if err := prepare(req, path, records); err != nil {
			return &pb.NodePaths{Error: err.Error()}
		}
		out.States = append(out.States, State(path))
		out.Details = append(out.Details, &pb.PathDetails{
			Special: isSpecial(path), Remote: isRemote(path),
			Chosen: chosen(records, path), LeftFor: LeftFor(records, path),
		})
	}
	if req.GetTestSharing() {
		placeTokens(req, out.Details)
	}
	return out
}

func isSpecial(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir() && !info.Mode().IsRegular()
}

// State returns the state of a path.
func State(path string) pb.PathState {
	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return pb.PathState_PATH_STATE_MISSING
	case err != nil:
		return pb.PathState_PATH_STATE_UNSPECIFIED
	case info.IsDir() && isEmpty(path):
		return pb.PathState_PATH_STATE_EMPTY
	}
	return pb.PathState_PATH_STATE_PRESENT
}

func isEmpty(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer f.Close()
	for {
		names, err := f.Readdirnames(1)
		if err != nil || !strings.HasPrefix(names[0], tokenPrefix) {
			return errors.Is(err, io.EOF)
		}
	}
}
