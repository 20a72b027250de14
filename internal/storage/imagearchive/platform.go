package imagearchive

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/model"
)

// usualVariant is the variant that a platform without one stands for.
var usualVariant = map[string]string{"amd64": "v1", "arm64": "v8", "arm": "v7"}

// otherNames are the names of architectures that --platform accepts besides Go's.
var otherNames = map[string]string{"x86_64": "amd64", "aarch64": "arm64", "i386": "386", "armhf": "arm"}

// ParsePlatform reads OS/ARCHITECTURE[/VARIANT], or only an architecture.
func ParsePlatform(text string) (oci.Platform, error) {
	parts := strings.Split(strings.ToLower(strings.TrimSpace(text)), "/")
	if len(parts) == 1 && parts[0] != "linux" {
		parts = []string{"linux", parts[0]}
	}
	wellFormed := (len(parts) == 2 || len(parts) == 3) && !slices.Contains(parts, "")
	if !wellFormed || model.ValidatePlatform(parts[0]+"/"+parts[1]) != nil {
		return oci.Platform{}, fmt.Errorf("%q is not a platform: write it like linux/amd64 or linux/arm/v7", text)
	}
	p := oci.Platform{OS: parts[0], Architecture: cmp.Or(otherNames[parts[1]], parts[1])}
	if len(parts) == 3 {
		p.Variant = parts[2]
	}
	return p, nil
}

func variantOf(p oci.Platform) string { return cmp.Or(p.Variant, usualVariant[p.Architecture]) }

func nameOf(p oci.Platform) string {
	return strings.TrimSuffix(p.OS+"/"+p.Architecture+"/"+p.Variant, "/")
}

// listOf returns platforms for a message.
func listOf(platforms []oci.Platform) string {
	var names []string
	for _, p := range platforms {
		names = append(names, nameOf(p))
	}
	slices.Sort(names)
	quoted := fmt.Sprintf("%.300q", strings.Join(slices.Compact(names), ", "))
	return quoted[1 : len(quoted)-1]
}

// selects reports whether a filter allows a platform. An empty filter allows all, and an entry without a variant any.
func selects(filter []oci.Platform, p oci.Platform) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(f oci.Platform) bool {
		return f.OS == p.OS && f.Architecture == p.Architecture && (f.Variant == "" || f.Variant == variantOf(p))
	})
}

func runsOn(p oci.Platform, arch string) bool {
	return p.OS == "linux" && (p.Architecture == arch || model.WidestArch(p.Architecture) == arch)
}

// choose returns the entry of an index for an architecture.
func choose(entries []oci.Descriptor, arch string) (oci.Descriptor, bool) {
	var native, unlabelled, compatible []oci.Descriptor
	for _, d := range entries {
		switch {
		case d.Platform == nil:
			unlabelled = append(unlabelled, d)
		case !runsOn(*d.Platform, arch):
		case d.Platform.Architecture == arch:
			native = append(native, d)
		default:
			compatible = append(compatible, d)
		}
	}
	switch {
	case len(native) > 0: // every processor of the architecture runs the lowest variant
		return slices.MinFunc(native, func(a, b oci.Descriptor) int {
			return cmp.Compare(a.Platform.Variant, b.Platform.Variant)
		}), true
	case len(unlabelled) > 0:
		return unlabelled[0], true
	case len(compatible) > 0: // arm64 only emulates some instructions of the variants below v7
		return slices.MaxFunc(compatible, func(a, b oci.Descriptor) int {
			return cmp.Compare(variantOf(*a.Platform), variantOf(*b.Platform))
		}), true
	}
	return oci.Descriptor{}, false
}
