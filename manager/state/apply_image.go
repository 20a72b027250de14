package state

import (
	"iter"

	"github.com/swarmnet/swarmnet"
)

// ImageTags iterates over the records of all tags by id.
func (s *State) ImageTags() iter.Seq[swarmnet.ImageTag] { return values(&s.imageTags) }

// ImageTag returns the record for the tag of an image.
func (s *State) ImageTag(ref swarmnet.ImageRef) (swarmnet.ImageTag, bool) {
	return value(&s.imageTags, swarmnet.ImageTagID(ref))
}

func (c PutImageTag) apply(x *tx) *Rejection {
	old, _ := value(&x.s.imageTags, c.Tag.ID)
	switch {
	case !swarmnet.ValidID(c.Tag.ID):
		return reject(InvalidArgument, "%q is not the id of a tag", c.Tag.ID)
	case old.Meta.Updated != c.Tag.Meta.Updated:
		return reject(FailedPrecondition, "the record of image %s has changed meanwhile: try again", c.Tag.Name)
	case len(c.Tag.Loads) == 0 && len(c.Tag.Former) == 0:
		remove[swarmnet.ImageTag](x, c.Tag.ID)
	default:
		put(x, c.Tag)
	}
	return nil
}
