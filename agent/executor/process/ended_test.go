package process

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

func TestLogsOfOlderReleasesStayReadable(t *testing.T) {
	e, err := New(Config{Dir: t.TempDir(), EndedDir: t.TempDir(), Policy: Policy{Logs: LogStore{Dir: t.TempDir()}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{e.dir("running"), filepath.Join(e.cfg.EndedDir, "ended.s")} {
		err = errors.Join(err, os.Mkdir(dir, 0o700),
			os.WriteFile(dir+"/log.1", []byte("2030-01-02T12:00:00Z stdout F a\n"), 0o600),
			os.WriteFile(dir+"/log", []byte("2030-01-02T12:00:01Z stdout F b\n"), 0o600))
	}
	err = errors.Join(err, e.KeepOutput("running", "s"), e.KeepOutput("running", "s"), os.RemoveAll(e.dir("running")))
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[model.TaskID]string{"running": "a\nb\n", "ended": "a\nb\n", "end": ""} {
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
