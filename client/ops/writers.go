package ops

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// replaceLabel marks a container that Compose creates before it stops the one that it replaces.
const replaceLabel = "com.docker.compose.replace"

// secondWriters returns a warning for each writable volume of a sandbox that has a writer in first.
func secondWriters(spec model.TaskSpec, first map[string]string) (warnings []string) {
	for _, name := range spec.WritableVolumes() {
		if first[name] != "" && spec.Labels[replaceLabel] == "" {
			warnings = append(warnings, fmt.Sprintf("%s already writes to volume %s: "+
				"unless the programs allow a second writer, mount it read-only", first[name], name))
		}
	}
	return slices.Compact(warnings)
}
