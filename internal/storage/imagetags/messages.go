package imagetags

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
)

// FromRegistry is the source of a digest that a registry has named.
const FromRegistry = "from the registry"

// Describe says which digest an image has, and from where.
func Describe(image, source string) string {
	ref, _ := model.ParseImage(image)
	digest := ref.Digest
	ref.Digest = ""
	if digest == "" {
		return fmt.Sprintf("image %s: not pinned, so each node resolves it", ref)
	}
	return fmt.Sprintf("image %s: %s (%s)", ref, digest, cmp.Or(source, "as given"))
}

// Source says where the image of a load is from.
func Source(l model.ImageLoad) string {
	return fmt.Sprintf("loaded by %s at %s", l.By, l.At.UTC().Format(time.RFC3339))
}

// Unused names an image that was loaded on a node and is not what its tag means, and the way to adopt it.
func Unused(ref model.ImageRef, node, digest string) string {
	return fmt.Sprintf("the %s that was loaded on %s is not used: to adopt it, "+
		"run `swarmnet --node %[2]s tag %.12[3]s %[1]s` through a manager",
		ref, node, strings.TrimPrefix(digest, "sha256:"))
}

// NotRecorded returns the error of a load whose record could not be written.
func NotRecorded(ref model.ImageRef, err error) error {
	s := status.Convert(err)
	return status.Errorf(s.Code(), "the node has %s, but the managers have not recorded it: %s", ref, s.Message())
}

// Missing returns the error for a load that cannot be fetched, with the ways out.
func Missing(ref model.ImageRef, load model.ImageLoad) error {
	return fmt.Errorf("%s was %s, but no ready node has it: "+
		"load it again, or give it up with `swarmnet image forget %[1]s`", ref, Source(load))
}

// Ended says that a push has ended the loads of a record.
func Ended(t model.ImageTag) string {
	text := fmt.Sprintf("%s has moved in the registry, so the image that was %s no longer counts",
		t.Name, Source(t.Loads[0]))
	if t.RegistryAssumed {
		text += " (the registry did not answer then, so the push may be older)"
	}
	return text
}
