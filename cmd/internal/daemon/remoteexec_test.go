package daemon

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestRemoteExecOffSparesOnlyDockersSockets(t *testing.T) {
	inner := newInProcessAPIs(&daemon{cfg: Config{RemoteExec: "off"}})
	defer inner.close()
	for _, local := range []bool{true, false} {
		ctx := asCaller(t.Context(), ca.Peer{Subject: ca.Subject{Kind: ca.KindAdmin}, Local: local})
		conn, err := inner.dial(ctx)
		if err != nil {
			t.Fatal(err)
		}
		want := "remote-exec: off"
		if local {
			want = "expected a path"
		}
		_, err = pb.NewLocalClient(conn).StatFile(ctx, &pb.FileRef{})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("local=%t: got %v, want %q", local, err, want)
		}
	}
}
