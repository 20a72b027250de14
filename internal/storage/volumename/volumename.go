// Package volumename names volumes in messages. Users know an anonymous volume only by its path in the container. It is
// pure.
package volumename

import (
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// Of returns "volume NAME", or "the volume on PATH" if the user has not named it.
func Of(m model.Mount) string {
	if m.Unnamed() || m.Anonymous() {
		return "the volume on " + m.Target
	}
	return "volume " + m.Source
}

// In is like Of for a volume of a task. The placeholders of the task and the name need not be replaced alike.
func In(t model.TaskSpec, name string) string {
	if m, found := AnonymousIn(t, name); found {
		return Of(m)
	}
	return "volume " + name
}

// AnonymousIn returns the mount of a task for which a deploy has generated a name.
func AnonymousIn(t model.TaskSpec, name string) (model.Mount, bool) {
	for _, m := range t.Mounts {
		if m.Anonymous() && withoutSlot(m.Source) == withoutSlot(name) {
			return m, true
		}
	}
	return model.Mount{}, false
}

// hashLength is the number of hexadecimal digits that stand for the path in a generated name.
const hashLength = 8

// Service returns the service in a name of the form SERVICE_HASH_SLOT, or "". A user may have chosen such a name, too.
func Service(name string) string {
	rest := withoutSlot(name)
	service, hash, _ := strings.CutLast(rest, "_")
	if rest == name || !isHash(hash) {
		return ""
	}
	return service
}

func isHash(s string) bool { return len(s) == hashLength && strings.Trim(s, "0123456789abcdef") == "" }

func withoutSlot(name string) string {
	rest, slot, _ := strings.CutLast(name, "_")
	isNumber := slot != "" && len(slot) < hashLength && strings.Trim(slot, "0123456789") == ""
	if isNumber || slot == "{{.Task.Slot}}" {
		return rest
	}
	return name
}
