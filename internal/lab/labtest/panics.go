package labtest

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"

	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/util/panics"
)

// reportedBugs returns the first record of a recovered panic or a wrong cache in each log that matches a pattern. Unlike
// the daemon's counters, a log survives its restarts.
func reportedBugs(pattern string) (records []string) {
	files, _ := filepath.Glob(pattern) // a lab's name has no special characters
	for _, file := range files {
		log, _ := os.ReadFile(file) // the test may have removed it
		for line := range bytes.Lines(log) {
			if bytes.Contains(line, []byte(panics.Message)) || bytes.Contains(line, []byte(plan.WrongCacheMessage)) {
				records = append(records, file+": "+strings.NewReplacer(`\n`, "\n", `\t`, "\t").Replace(string(line)))
				break
			}
		}
	}
	return records
}
