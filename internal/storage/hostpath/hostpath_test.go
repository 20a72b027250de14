package hostpath

import (
	"os"
	"testing"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestOnlyASharedFolderGivesTheSameToken(t *testing.T) {
	shared := t.TempDir()
	storage := func(path string) string {
		found := Find(&pb.FindPathsRequest{Paths: []string{path}, TestSharing: true}, "")
		if state := found.GetStates()[0]; state != pb.PathState_PATH_STATE_EMPTY {
			t.Errorf("during the test, an empty folder is %s", state)
		}
		return found.GetDetails()[0].GetStorage()
	}
	first := storage(shared)
	if storage(shared) != first || storage(t.TempDir()) == first {
		t.Error("the tokens do not tell the folders apart")
	}
	Find(&pb.FindPathsRequest{Paths: []string{shared}, EndTest: true}, "")
	if left, err := os.ReadDir(shared); err != nil || len(left) > 0 {
		t.Errorf("the test leaves %v, %v", left, err)
	}
}
