package imagearchive

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/model"
)

// maxManifests bounds the entries of an image's indexes.
const maxManifests = 1024

// Image is a name of an archive with the root that it gets on all nodes.
type Image struct {
	Named
	variants []Variant // those that can be loaded
	decode   Decoder
}

// Images returns one image for each name. If there is a filter, the images have only its platforms, and those that
// have none of them are left out.
func (a *Archive) Images(filter []oci.Platform) ([]Image, error) {
	entries, err := a.Names()
	if err != nil {
		return nil, err
	}
	var refs []model.ImageRef
	roots := map[model.ImageRef][]oci.Descriptor{}
	for _, n := range entries {
		if roots[n.Ref] == nil {
			refs = append(refs, n.Ref)
		}
		roots[n.Ref] = append(roots[n.Ref], n.Root)
	}
	unwanted := func(v Variant) bool { return !selects(filter, v.Config.Platform) }
	var images []Image
	var offered []oci.Platform
	for _, ref := range refs {
		im, err := a.combine(ref, roots[ref])
		if err != nil {
			return nil, fmt.Errorf("image %s: %w", ref.Short(), err)
		}
		offered = append(offered, im.platforms()...)
		im.variants = slices.DeleteFunc(im.variants, unwanted)
		if len(im.variants) == 0 {
			continue
		}
		if !im.reachable() {
			im.Root = a.addIndex(im.variants)
		}
		images = append(images, im)
	}
	if len(images) == 0 {
		return nil, fmt.Errorf("the archive has no image for --platform %s, only for %s",
			listOf(filter), listOf(offered))
	}
	return images, nil
}

// combine returns the image for the roots of a name. A later root replaces an earlier one for the same platform.
func (a *Archive) combine(ref model.ImageRef, roots []oci.Descriptor) (Image, error) {
	im := Image{Named: Named{ref, roots[len(roots)-1]}, decode: a.Decode}
	var earlier []Variant
	var failure error
	for _, root := range roots {
		if len(roots) > 1 && !a.Has(root.Digest) && root.Platform != nil { // that platform was not saved
			failure = Lacks(root.Digest)
			continue
		}
		variants, err := a.variantsOf(root)
		if err != nil {
			return im, err
		}
		earlier = slices.DeleteFunc(im.variants, func(old Variant) bool {
			return slices.ContainsFunc(variants, old.samePlatform)
		})
		im.Root = root
		im.variants = slices.Concat(earlier, variants)
	}
	if len(im.variants) == 0 {
		return im, failure
	}
	if len(earlier) > 0 {
		im.Root = a.addIndex(im.variants)
	}
	return im, nil
}

// samePlatform ignores variants, except those of arm.
func (v Variant) samePlatform(other Variant) bool {
	sameVariant := variantOf(v.Config.Platform) == variantOf(other.Config.Platform)
	return v.Platform() == other.Platform() && (sameVariant || v.Config.Architecture != "arm")
}

// variantsOf returns the variants below a root that the archive has completely. If there are none, it returns those
// that only lack layers, because a node may have these.
func (a *Archive) variantsOf(root oci.Descriptor) ([]Variant, error) {
	var complete, thin []Variant
	var failure error
	paths := [][]oci.Descriptor{{root}}
	for i := 0; i < len(paths); i++ {
		path := paths[i]
		var doc document
		if err := a.Decode(path[len(path)-1], &doc); err != nil {
			failure = cmp.Or(failure, err)
			continue
		}
		if doc.Config.Digest != "" {
			switch v, err := doc.variant(path, a.Decode); {
			case err != nil:
				failure = err
			case v.Config.OS == "unknown": // an attestation
			case slices.ContainsFunc(v.Layers, func(d oci.Descriptor) bool { return !a.Has(d.Digest) }):
				thin = append(thin, v)
			default:
				complete = append(complete, v)
			}
			continue
		}
		if len(paths)-1+len(doc.Manifests) > maxManifests {
			return nil, fmt.Errorf("its indexes have more than %d entries", maxManifests)
		}
		if len(path) <= maxIndexes {
			for _, d := range doc.Manifests {
				paths = append(paths, append(slices.Clip(path), d))
			}
		}
	}
	switch {
	case len(complete) > 0:
		return complete, nil
	case len(thin) > 0:
		return thin, nil
	}
	return nil, cmp.Or(failure, errNoImage)
}

// reachable reports whether some node would choose one of the variants. If an index lists amd64 and 386, and only the
// latter was saved, nodes would look for the former.
func (im Image) reachable() bool {
	return slices.ContainsFunc(im.variants, func(v Variant) bool {
		_, ok := im.For(model.WidestArch(v.Config.Architecture))
		return ok
	})
}

// addIndex adds an index of variants. Their order does not change its digest.
func (a *Archive) addIndex(variants []Variant) oci.Descriptor {
	index := oci.Index{MediaType: oci.MediaTypeImageIndex}
	index.SchemaVersion = 2
	for _, v := range variants {
		m := v.manifest()
		entry := oci.Descriptor{MediaType: m.MediaType, Digest: m.Digest, Size: m.Size, Platform: &v.Config.Platform}
		index.Manifests = append(index.Manifests, entry)
	}
	slices.SortFunc(index.Manifests, func(a, b oci.Descriptor) int {
		return cmp.Or(cmp.Compare(nameOf(*a.Platform), nameOf(*b.Platform)), cmp.Compare(a.Digest, b.Digest))
	})
	return a.add(index.MediaType, index)
}

// For returns the variant for nodes of an architecture, if it can be loaded.
func (im Image) For(arch string) (Variant, bool) {
	v, err := Walk(im.Root, arch, im.decode)
	return v, err == nil && slices.ContainsFunc(im.variants, func(has Variant) bool {
		return has.manifest().Digest == v.manifest().Digest && has.Platform() == v.Platform()
	})
}

// Architectures returns those of the variants, in order.
func (im Image) Architectures() (all []string) {
	for _, v := range im.variants {
		all = append(all, v.Config.Architecture)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (im Image) platforms() (all []oci.Platform) {
	for _, v := range im.variants {
		all = append(all, v.Config.Platform)
	}
	return all
}

// Misfit returns the error for an image that fits none of some architectures. who is like "this node is".
func (im Image) Misfit(who string, architectures ...string) error {
	var wanted []string
	for _, arch := range slices.Compact(slices.Sorted(slices.Values(architectures))) {
		wanted = append(wanted, "linux/"+arch)
	}
	return fmt.Errorf("image %s is for %s, but %s %s: build or pull it with `--platform %s`",
		im.Ref.Short(), listOf(im.platforms()), who, strings.Join(wanted, ", "), strings.Join(wanted, ","))
}
