package imagearchive

import (
	"strings"
	"testing"

	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
)

func TestVariantsOfAName(t *testing.T) {
	f := imagetest.Files{}
	pc := f.Image("amd64")
	pi := f.Image("arm64")
	v7 := f.Image("arm/v7")
	absent := imagetest.Absent
	thin := f.Image("arm64", imagetest.Files{"base": nil})
	delete(f, imagetest.Path(imagetest.Files{"base": nil}.Tar()))
	type roots = []oci.Descriptor
	for name, c := range map[string]struct {
		roots  roots
		filter string
		want   string // the variants for amd64 and arm64, and whether the digest is that of the last root
	}{
		"one":              {roots{pc}, "", "amd64 - same"},
		"partial index":    {roots{f.Index(absent("arm64"), pc)}, "", "amd64 - same"},
		"without layers":   {roots{f.Index(thin, pc)}, "", "amd64 - same"},
		"only without":     {roots{thin}, "", "- arm64 same"},
		"native first":     {roots{f.Index(f.Image("386"), pc, v7, pi)}, "", "amd64 arm64 same"},
		"32 bits":          {roots{f.Index(f.Image("386"), f.Image("arm/v6"), v7)}, "", "386 arm/v7 same"},
		"native is absent": {roots{f.Index(absent("amd64"), f.Image("386"))}, "", "386 - new"},
		"lowest is absent": {roots{f.Index(absent("amd64"), f.Image("amd64/v3"))}, "", "amd64/v3 - new"},
		"two platforms":    {roots{pc, f.Index(pi)}, "", "amd64 arm64 new"},
		"one was saved":    {roots{absent("arm64"), pc}, "", "amd64 - same"},
		"the last wins":    {roots{f.Image("amd64", imagetest.Files{"old": nil}), pc}, "", "amd64 - same"},
		"filter":           {roots{f.Index(pc, pi)}, "linux/aarch64/v8", "- arm64 same"},
		"filter for 32":    {roots{f.Index(pc, f.Image("386"))}, "386", "386 - new"},
	} {
		var filter []oci.Platform
		if c.filter != "" {
			filter = append(filter, must(ParsePlatform(c.filter)))
		}
		im := must(imagesOf(f.Named("a:1", c.roots...).Tar(), filter...))[0]
		got := []string{"-", "-", "new"}
		for i, arch := range []string{"amd64", "arm64"} {
			if v, fits := im.For(arch); fits {
				got[i] = strings.TrimPrefix(nameOf(v.Config.Platform), "linux/")
			}
		}
		if im.Root.Digest == c.roots[len(c.roots)-1].Digest {
			got[2] = "same"
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}

func TestCombinedDigestDependsOnNeitherOrderNorFilter(t *testing.T) {
	f := imagetest.Files{}
	pc := f.Image("amd64")
	pi := f.Image("arm64")
	a := must(imagesOf(f.Named("a:1", pc, pi).Tar()))
	b := must(imagesOf(f.Named("a:1", pi).Named("docker.io/library/a:1", pc).Tar(), *pi.Platform))
	if want := f.Index(pc, pi).Digest; a[0].Root.Digest != want || b[0].Root.Digest != want {
		t.Errorf("got %s and %s, want %s", a[0].Root.Digest, b[0].Root.Digest, want)
	}
}
