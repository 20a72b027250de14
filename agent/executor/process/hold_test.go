package process

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
)

func TestKernelShimWithoutCommandRunsUntilItIsStopped(t *testing.T) {
	needNamespaces(t)
	e := newExecutor(t, t.TempDir())
	if err := e.Start(t.Context(), executor.Spec{ID: "t1", Hold: true}); err != nil {
		t.Fatal(err)
	}
	if st := e.Status("t1"); st.Phase != executor.Running {
		t.Fatalf("%+v", st)
	}
	if err := e.Stop("t1", "", time.Hour); err != nil {
		t.Fatal(err)
	}
	if st := waitEnd(t, e, "t1"); st.Phase != executor.Ended || st.ExitCode != 0 {
		t.Errorf("%+v", st)
	}
}
