package labtest

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"

	"github.com/swarmnet/swarmnet/internal/util/panics"
)

// recoveredPanics returns the first record of a recovered panic in each log that matches a pattern. A log has one for
// each step of swarmnet_panics_recovered_total. Unlike that counter, it survives the daemon's restarts.
func recoveredPanics(pattern string) (records []string) {
	files, _ := filepath.Glob(pattern) // a lab's name has no special characters
	for _, file := range files {
		log, _ := os.ReadFile(file) // the test may have removed it
		for line := range bytes.Lines(log) {
			if bytes.Contains(line, []byte(panics.Message)) {
				records = append(records, file+": "+strings.NewReplacer(`\n`, "\n", `\t`, "\t").Replace(string(line)))
				break
			}
		}
	}
	return records
}
