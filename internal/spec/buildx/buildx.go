// Package buildx has the names that Docker's buildx uses on an engine without a builder. There it starts BuildKit in a
// container, which is how a node builds images.
package buildx

import "strings"

const (
	// Prefix begins the names of a builder's container and of its volume.
	Prefix = "buildx_buildkit_"
	// CgroupParent is the cgroup that buildx asks for. It only groups builders, and limits nothing.
	CgroupParent = "/docker/buildx"
)

// IsCache reports whether a volume is a builder's cache. Each node has its own, and it holds no data to protect.
func IsCache(volume string) bool {
	return strings.HasPrefix(volume, Prefix) && strings.HasSuffix(volume, "_state")
}
