// Package refs decides which objects a reference means: the word by which a user names an object.
package refs

import (
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// MinIDPrefix is the length from which a word is unlikely to begin an id by chance.
const MinIDPrefix = 4

// MayBeginID reports whether ref may stand for the ids that begin with it. A short name such as db may not: if nothing
// had that name, it would select an arbitrary object. The id of a container begins with a digit, and may be cut anywhere.
func MayBeginID(ref string) bool {
	return len(ref) >= MinIDPrefix || ref != "" && '0' <= ref[0] && ref[0] <= '9'
}

// MeansID reports whether ref is an id, or stands for it as its beginning.
func MeansID[ID ~string](ref string, id ID) bool {
	return ref != "" && ref == string(id) || MayBeginID(ref) && strings.HasPrefix(string(id), ref)
}

// MeansTask reports whether ref is the name of a service's task, whole or up to a dot. The ids in the name may be short,
// as in tables.
func MeansTask(ref, name string) bool {
	for given := range strings.SplitSeq(ref, ".") {
		part, rest, _ := strings.Cut(name, ".")
		isShortID := model.ValidID(part) && given == model.ShortID(part)
		if given == "" || given != part && !isShortID {
			return false
		}
		name = rest
	}
	return true
}

// Workload is a container or a task.
type Workload struct {
	ID   model.TaskID
	Name string
	// NamedInPart means that its name counts up to a dot. That is for tasks: db does not mean the container db.test.
	NamedInPart bool
}

// Workloads returns the items that ref means, in their order. It tries the id, the whole name, the name up to a dot,
// and the beginning of the id.
func Workloads[T any](ref string, all []T, describe func(T) Workload) (found []T) {
	for _, matches := range []func(Workload) bool{
		func(w Workload) bool { return ref == string(w.ID) },
		func(w Workload) bool { return ref == w.Name },
		func(w Workload) bool { return w.NamedInPart && MeansTask(ref, w.Name) },
		func(w Workload) bool { return MeansID(ref, w.ID) },
	} {
		for _, item := range all {
			if ref != "" && matches(describe(item)) {
				found = append(found, item)
			}
		}
		if found != nil {
			break
		}
	}
	return found
}
