package model

import (
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"
)

// A named volume always holds its task on its node. Anonymous volumes and writable bind mounts are undeclared data: they
// hold a task only while they have files that another node lacks.

// AnonymousVolumeName returns the name that a deploy gives to a service's anonymous volume at a target. It must never
// change, because it finds the data.
func (s *ServiceSpec) AnonymousVolumeName(target string) string {
	name := s.Name + anonymousInfix(target)
	if s.Mode.PerNode() {
		return name
	}
	return name + "_{{.Task.Slot}}"
}

func anonymousInfix(target string) string { return fmt.Sprintf("_%.4x", sha256.Sum256([]byte(target))) }

// Anonymous reports whether m is a volume with an AnonymousVolumeName, in which the slot may have been filled in.
func (m Mount) Anonymous() bool {
	return m.ofNode() && strings.Contains(m.Source+"_", anonymousInfix(m.Target)+"_")
}

// Scratch reports whether the files of m are dispensable, by their path in the container. Those in folders below /tmp
// are not, because Kafka and Loki keep their data there.
func (m Mount) Scratch() bool {
	target := path.Clean(m.Target)
	contains := func(dir string) bool { return strings.HasPrefix(target+"/", dir+"/") }
	return target == "/tmp" || target == "/var/tmp" ||
		slices.ContainsFunc([]string{"/run", "/var/run", "/var/cache", "/var/log"}, contains)
}

// Hold is a mount that keeps a slot on a node.
type Hold struct {
	Mount
	Node NodeID
}
