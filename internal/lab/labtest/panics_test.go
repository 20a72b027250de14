package labtest

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/util/panics"
)

func TestRecoveredPanicIsFoundInALog(t *testing.T) {
	dir := t.TempDir()
	file, err := os.Create(filepath.Join(dir, "daemon.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	log := slog.New(slog.NewJSONHandler(file, nil))
	log.Error("another error")
	panics.Collect(log, "metrics", func() { panic("bug") })
	got := reportedBugs(filepath.Join(dir, "*"))
	if len(got) != 1 || !strings.Contains(got[0], "panics_test.go") {
		t.Errorf("found %q", got)
	}
}
