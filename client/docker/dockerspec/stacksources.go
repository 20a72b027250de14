package dockerspec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// ResolveSources handles the keys of a stack file in LabelAllowFrom, and returns warnings. `swarmnet stack deploy`
// replaces a key by the name of its service, but `docker stack deploy` does not tell which names are keys. So a name
// only counts as a key if the present policy has that service of the stack.
func ResolveSources(spec *model.ServiceSpec, old model.ServiceSpec) (warnings []string) {
	stack := spec.Labels["com.docker.stack.namespace"]
	if stack == "" {
		return nil
	}
	for i, name := range spec.AllowFrom {
		source, _ := model.ParseSource(name)
		scoped := stack + "_" + name
		switch {
		case source.Service == "", slices.Contains(old.AllowFrom, name), slices.Contains(spec.AllowFrom, scoped):
		case slices.Contains(old.AllowFrom, scoped):
			spec.AllowFrom[i] = scoped
		case !strings.HasPrefix(name, stack+"_"):
			warnings = append(warnings, fmt.Sprintf("label %s: %s names a service outside the stack: "+
				"write %s for the stack's own", model.LabelAllowFrom, name, scoped))
		}
	}
	return warnings
}
