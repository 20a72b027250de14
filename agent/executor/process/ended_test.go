package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/executor"
)

// A service that fails again and again loses its oldest output. The older output of another service stays.
func TestEndedOutputIsBounded(t *testing.T) {
	e, err := New(Config{Dir: t.TempDir(), EndedDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	end := func(id swarmnet.TaskID, service swarmnet.ServiceID) {
		log := filepath.Join(e.dir(id), logFile)
		err := errors.Join(os.Mkdir(e.dir(id), 0o700),
			os.WriteFile(log, []byte("2030-01-02T12:00:00Z stdout F why\n"), 0o600), os.Truncate(log, LogSize),
			e.KeepOutput(id, service), e.KeepOutput(id, service), os.RemoveAll(e.dir(id)))
		if err != nil {
			t.Fatal(err)
		}
	}
	end("a", "once")
	for i := range 40 {
		end(swarmnet.TaskID(fmt.Sprintf("b%02d", i)), "often")
	}
	for id, want := range map[swarmnet.TaskID]string{"a": "why\n", "b08": "", "b09": "why\n", "b39": "why\n", "b": ""} {
		got := ""
		err := e.Logs(t.Context(), id, executor.LogQuery{Follow: true}, func(l executor.Line) error {
			got += string(l.Data)
			return nil
		})
		if got != want || errors.Is(err, executor.ErrUnknownTask) != (want == "") {
			t.Errorf("%s: %q, %v; want %q", id, got, err, want)
		}
	}
}
