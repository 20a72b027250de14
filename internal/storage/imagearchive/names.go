package imagearchive

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"strings"

	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// nameAnnotation has the full name of an image in the index of an archive.
	nameAnnotation = "io.containerd.image.name"
	dockerList     = "manifest.json"
)

// Named is a name with its index or manifest.
type Named struct {
	Ref  model.ImageRef
	Root oci.Descriptor
}

// Names returns the named entries of the archive as they are. A name may occur more than once.
func (a *Archive) Names() (all []Named, err error) {
	index, isOCI := a.files[oci.ImageIndexFile]
	_, isDocker := a.files[dockerList]
	if !isOCI && !isDocker {
		return nil, errNoArchive
	}
	if isOCI {
		all, err = a.ociNames(index)
	}
	if isDocker && err == nil && len(all) == 0 {
		all, err = a.dockerNames()
	}
	if err == nil && len(all) == 0 {
		err = errors.New("no image in the archive has a name: save it as NAME:TAG, not by its id")
	}
	return all, err
}

func (a *Archive) ociNames(file oci.Descriptor) (all []Named, _ error) {
	var index oci.Index
	if err := a.Decode(file, &index); err != nil {
		return nil, fmt.Errorf("%s of the archive: %w", oci.ImageIndexFile, err)
	}
	for _, d := range index.Manifests {
		name := cmp.Or(d.Annotations[nameAnnotation], d.Annotations[oci.AnnotationRefName])
		if !strings.ContainsAny(name, ":/") { // it is only a tag
			continue
		}
		ref, err := model.ParseImage(name)
		if err != nil {
			return nil, err
		}
		all = append(all, Named{ref, d})
	}
	return all, nil
}

// DockerImage is an entry of an archive's manifest.json.
type DockerImage struct {
	Names []string
	// Manifest is made from the entry. Its bytes must never change, because services are pinned to its digest.
	Manifest oci.Manifest
}

// DockerImages returns the images in Docker's older format, which every engine writes beside its index.
func (a *Archive) DockerImages() (all []DockerImage, _ error) {
	list, ok := a.files[dockerList]
	if !ok {
		return nil, errNoArchive
	}
	var entries []struct {
		Config           string
		RepoTags, Layers []string
	}
	if err := a.Decode(list, &entries); err != nil {
		return nil, fmt.Errorf("%s of the archive: %w", dockerList, err)
	}
	for _, entry := range entries {
		var parts []oci.Descriptor
		for _, name := range append([]string{entry.Config}, entry.Layers...) {
			d, ok := a.files[path.Clean(name)]
			if !ok {
				return nil, fmt.Errorf("the archive lacks its file %.200q", name)
			}
			parts = append(parts, d)
		}
		m := oci.Manifest{MediaType: oci.MediaTypeImageManifest, Config: parts[0], Layers: parts[1:]}
		m.SchemaVersion = 2
		m.Config.MediaType = oci.MediaTypeImageConfig
		all = append(all, DockerImage{entry.RepoTags, m})
	}
	return all, nil
}

// dockerNames adds the manifests of DockerImages to the archive.
func (a *Archive) dockerNames() (all []Named, _ error) {
	images, err := a.DockerImages()
	for _, im := range images {
		root := a.add(im.Manifest.MediaType, im.Manifest)
		for _, name := range im.Names {
			ref, err := model.ParseImage(name)
			if err != nil {
				return nil, err
			}
			all = append(all, Named{ref, root})
		}
	}
	return all, err
}
