package manager

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
)

// A manager without the state cannot tell its own group from a successor.
func TestJoiningManagerDoesNotStepDown(t *testing.T) {
	first := initCluster(t)
	cluster, _ := first.View().Cluster()
	proof, err := successorOf(cluster)
	noError(t, err)
	joining, err := New(Config{Identity: first.enrol(t, model.RoleManager, "m2"), ListenAddr: "127.0.0.1:0"})
	noError(t, err)
	defer joining.listener.Close()
	_, err = successionServer{m: joining}.Announce(t.Context(), proof)
	if status.Code(err) != codes.Unavailable || len(joining.successor) > 0 {
		t.Errorf("the announcement was taken: %v", err)
	}
}
