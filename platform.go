package swarmnet

import (
	"slices"
	"strings"
)

// compatibleSeparator joins the architectures of an image and of a node in an entry of Placement.Platforms.
const compatibleSeparator = "_on_"

// WidestArch returns the 64-bit architecture that also runs the programs of a 32-bit one. It returns others unchanged.
func WidestArch(architecture string) string {
	switch architecture {
	case "386":
		return "amd64"
	case "arm":
		return "arm64"
	}
	return architecture
}

// RunsOn reports whether a node of an architecture runs images for a platform, which is OS/ARCHITECTURE[/VARIANT].
// Besides their own, amd64 runs those for 386, and arm64 those for arm. That needs an agent of CompatibleLevel.
func RunsOn(platform, architecture string) bool {
	os, rest, _ := strings.Cut(platform, "/")
	arch, _, _ := strings.Cut(rest, "/")
	arch = goArch(arch)
	return os == "linux" && (arch == architecture || WidestArch(arch) == architecture)
}

// PlacementPlatforms returns Placement.Platforms for the platforms of an image. If 64-bit nodes can only run a 32-bit
// variant, it adds an entry such as linux/386_on_amd64. The scheduler does not infer that entry, because an upgrade
// would then start tasks of existing services.
func PlacementPlatforms(ofImage []string) []string {
	out := slices.Clone(ofImage)
	for _, platform := range ofImage {
		arch, isLinux := strings.CutPrefix(platform, "linux/")
		wide := WidestArch(arch)
		entry := platform + compatibleSeparator + wide
		if isLinux && !slices.Contains(out, "linux/"+wide) && !slices.Contains(out, entry) {
			out = append(out, entry)
		}
	}
	slices.Sort(out)
	return out
}

// hasArch reports whether the node matches the architecture in an entry of Placement.Platforms.
func (d *NodeDescription) hasArch(arch string) bool {
	if _, wide, compatible := strings.Cut(arch, compatibleSeparator); compatible {
		return wide == d.Arch && d.FeatureLevel >= CompatibleLevel
	}
	return arch == "" || goArch(arch) == d.Arch
}
