package manager

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/panictest"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestPanicInTheOwnCheckupIsAnErrorOfThatNode(t *testing.T) {
	panictest.Expect(t, 2)
	checkup := func(context.Context, *pb.CheckupQuestion) (*pb.Checkup, error) { panic("bug") }
	m := initFrom(t, time.Minute, time.Hour, Config{Checkup: checkup})
	for range 2 {
		round := m.checkNodes(t.Context(), time.Now(), "")
		if !strings.Contains(round.Errors[m.cfg.Identity.NodeID()], "bug") {
			t.Errorf("the errors are %q", round.Errors)
		}
	}
}

// The manager runs in a process of its own.
func TestPanicWhileTheLogIsAppliedStopsTheManager(t *testing.T) {
	const inChild = "SWARMNET_TEST_APPLY_PANICS"
	if os.Getenv(inChild) != "" {
		m := initCluster(t)
		admin := m.admin(t)
		m.replica.evidence = nil
		t.Log(admin.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: "a"}}))
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), inChild+"=1", "TMPDIR="+t.TempDir(), "GOTRACEBACK=single")
	out, err := cmd.CombinedOutput()
	_, stack, _ := strings.Cut(string(out), "panic: runtime error")
	if cmd.ProcessState.ExitCode() != 2 || !strings.Contains(stack, "(*replica).Apply") {
		t.Errorf("the manager ended with %v:\n%s", err, out)
	}
}
