package dnsnames

import (
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// ScopeOf returns the stack of an object if the object's name has the form STACK_KEY, or else "".
func ScopeOf(name string, labels map[string]string) string {
	if stack := labels[LabelStack]; strings.HasPrefix(name, stack+"_") {
		return stack
	}
	return ""
}

// IsAmbiguous reports whether several stacks can give a name to an object. The key a_db of the stack shop, and the key
// db of shop_a, both give shop_a_db. No key has a placeholder.
func IsAmbiguous(name string) bool {
	return strings.Count(name, "_") > 1 && !strings.Contains(name, "{{")
}

// ScopeOfVolume is ScopeOf for the volume of a mount. An external volume has no labels there, and so no stack.
func ScopeOfVolume(m model.Mount) string {
	if m.Volume == nil || m.Volume.Type == "tmpfs" {
		return ""
	}
	return ScopeOf(m.Source, m.Volume.Labels)
}
