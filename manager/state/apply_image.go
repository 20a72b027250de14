package state

import (
	"iter"

	"github.com/swarmnet/swarmnet/model"
)

// The record of a tag lists the images that users have loaded onto the nodes under that tag. Loads are the images that
// the tag stands for now, and Former has the digests of earlier ones.

// ImageTags iterates over the records of all tags by id.
func (s *State) ImageTags() iter.Seq[model.ImageTag] { return values(&s.imageTags) }

// ImageTag returns the record for the tag of an image.
func (s *State) ImageTag(ref model.ImageRef) (model.ImageTag, bool) {
	return value(&s.imageTags, model.ImageTagID(ref))
}

func (c PutImageTag) apply(x *tx) *Rejection {
	old, _ := value(&x.s.imageTags, c.Tag.ID)
	switch {
	case !model.ValidID(c.Tag.ID):
		return reject(InvalidArgument, "%q is not the id of a tag", c.Tag.ID)
	case old.Meta.Updated != c.Tag.Meta.Updated: // both are 0 for a new record
		return reject(FailedPrecondition, "the record of image %s has changed meanwhile: try again", c.Tag.Name)
	case len(c.Tag.Loads) == 0 && len(c.Tag.Former) == 0: // nothing is left to record
		remove[model.ImageTag](x, c.Tag.ID)
	default:
		put(x, c.Tag)
	}
	return nil
}

// parseImage parses the name of an image by the log's frozen rules. The API checks new names by Docker's.
func (s *State) parseImage(name string) (model.ImageRef, error) {
	ref, err := model.ParseStoredImage(name)
	if err == nil && ref.HasBareRegistry() && s.Level() < model.BareRegistryLevel {
		return model.ImageRef{}, levelError("a registry without a dot or port", model.BareRegistryLevel, s.Level())
	}
	return ref, err
}
