package cli

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestRecoveredAsJSON(t *testing.T) {
	var out strings.Builder
	a := &app{stdout: &out}
	r := &pb.RecoveryResponse{NodeId: "n", ManagerToken: "t", AdvertiseAddr: "192.0.2.1:4747", LastChange: timestamppb.New(time.Unix(0, 0)), FormerManagers: []string{"n2"}}
	if err := a.showRecovered(r, "json"); err != nil {
		t.Fatal(err)
	}
	want := `{"Node":"n","AdvertiseAddr":"192.0.2.1:4747","ManagerToken":"t","LastChange":"1970-01-01T00:00:00Z","Damage":"","FormerLog":"","FormerManagers":["n2"],"UnlockKey":""}` + "\n"
	if out.String() != want {
		t.Errorf("got %s, want %s", out.String(), want)
	}
}
