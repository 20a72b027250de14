package hostpath

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// A node records that it was chosen for the data of a path. The record outlives the service, the node's id and the
// folder, so a later deploy finds the current one among several copies, and notices if it is gone.

// leftPrefix begins the record of a path whose services have gone to another node.
const leftPrefix = "left for "

func recordFile(records, path string) string {
	return filepath.Join(records, fmt.Sprintf(".bind.%.12x", sha256.Sum256([]byte(path))))
}

// prepare creates a path and records the choice, as far as a request asks for that.
func prepare(req *pb.FindPathsRequest, path, records string) error {
	if req.GetCreate() && State(path) == pb.PathState_PATH_STATE_MISSING {
		if err := os.MkdirAll(path, 0o755); err != nil {
			return err
		}
	}
	if !req.GetChoose() || records == "" {
		return nil
	}
	if err := os.MkdirAll(records, 0o700); err != nil {
		return err
	}
	text := req.GetTime().AsTime().Format(time.RFC3339Nano)
	if req.GetLeftFor() != "" {
		text = leftPrefix + req.GetLeftFor()
	}
	file := recordFile(records, path)
	own := file + "." + rand.Text() // several requests may choose one path at the same time
	if err := atomicfile.Write(own, []byte(text), 0o600, atomicfile.SyncFile); err != nil {
		return err
	}
	if err := os.Rename(own, file); err != nil {
		return err
	}
	return atomicfile.SyncDir(records)
}

// chosen returns the time of the last choice, or nil.
func chosen(records, path string) *timestamppb.Timestamp {
	text, _ := os.ReadFile(recordFile(records, path)) // most paths have none
	at, err := time.Parse(time.RFC3339Nano, string(text))
	if err != nil {
		return nil
	}
	return timestamppb.New(at)
}

// LeftFor returns the name of the node for which the services of a path have left this one, or "".
func LeftFor(records, path string) string {
	text, _ := os.ReadFile(recordFile(records, path))
	_, node, _ := strings.Cut(string(text), leftPrefix)
	return node
}
