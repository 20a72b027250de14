package volumeplacement

import (
	"fmt"
	"strings"

	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/model"
)

// anonymousMount returns the mount for which a deploy has generated the name of a volume, if its service still has it.
func (f Finder) anonymousMount(name string) (service string, m model.Mount, found bool) {
	service = volumename.Service(name)
	if service == "" { // the volumes of a global service have no slot
		service, _, _ = strings.CutLast(name, "_")
	}
	s, _ := f.state.ServiceByName(service)
	m, found = volumename.AnonymousIn(s.Spec.Task, name)
	return service, m, found
}

// DescribeVolume returns "volume NAME", or the path and the service of an anonymous volume.
func (f Finder) DescribeVolume(name string) string {
	if service, m, found := f.anonymousMount(name); found {
		return volumename.Of(m) + " of " + service
	}
	return "volume " + name
}

// Dispensable reports whether a copy is an anonymous volume without data: a pristine one, or scratch space.
func (f Finder) Dispensable(c *model.VolumeCopy) bool {
	_, m, found := f.anonymousMount(c.Name)
	isScratch := found && m.Scratch()
	return c.Pristine || isScratch
}

// copiesWithData returns the copies of a volume whose files a user would miss.
func (f Finder) copiesWithData(name string) copies {
	return filter(f.state.Shared().Copies(name), func(c *model.VolumeCopy) bool {
		return c.MayHaveData() && !f.Dispensable(c)
	})
}

// LeftBehind describes the data that a slot has left in an anonymous volume, and says how to save it. That happens if
// the node has failed before it could report the first write. Both results are empty for any other copy.
func (f Finder) LeftBehind(c *model.VolumeCopy) (found, fix string) {
	if !c.Outdated || !c.HasData || f.state.Gone(c) {
		return "", ""
	}
	if _, _, anonymous := f.anonymousMount(c.Name); !anonymous || f.Dispensable(c) {
		return "", ""
	}
	node := f.Name(c.Node)
	found = fmt.Sprintf("%s has files on %s that its task may lack, because it has moved to another node",
		f.DescribeVolume(c.Name), f.describeCopies(copies{c}))
	fix = fmt.Sprintf("save them with `swarmnet --node %s volume export -o %s.tar %[2]s`; "+
		"`swarmnet --node %[1]s volume rm %[2]s` deletes them", node, c.Name)
	return found, fix
}
