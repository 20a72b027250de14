package compose

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v4"
)

// extend merges a service into the one that it extends. Only Compose has this key, so its rules apply.
func extend(r *reader, s *node) {
	from := s.get("extends")
	if from == nil || r.Verbatim {
		return
	}
	delete(s.keys, "extends")
	if from.kind != mapping || r.need(from, "service") == "" {
		return
	}
	k, m := key{shape: object, keys: serviceKeys(), finish: extend}, merger{compose: true}
	s.keys = m.merge(k, m.merge(k, nil, r.readBase(k, from)), s).keys
}

// readBase reads the service that extends names, with paths relative to its own file. It skips the other services of
// that file, which are often alternatives for other hardware.
func (r *reader) readBase(k key, from *node) *node {
	dir, top, extending := r.Dir, r.top, r.extending
	defer func() { r.Dir, r.top, r.extending = dir, top, extending }()
	name, at := from.get("service").text, Place{File: from.File}
	if file := from.get("file"); file.str() != "" {
		at.File = r.path(file.text)
		r.Dir, r.top = filepath.Dir(at.File), r.parseBase(at.File, file.Place)
	}
	if r.top == nil {
		return nil
	}
	service, found := r.servicesOf(r.top, at)[name]
	y := position{r.top.file, int(service.offset)}
	switch {
	case !found:
		r.refuse(from.Place, "%s has no service %q", at.File, name)
		return nil
	case slices.Contains(extending, y) || len(extending) > maxNesting:
		r.refuse(from.Place, "services extend each other in a cycle, or more than %d deep", maxNesting)
		return nil
	}
	r.extending = append(extending, y)
	base := r.read(k, y.unpack(), Place{at.File, int(service.line), "services." + name})
	paths := slices.Clone(base.get("label_file").all())
	for _, f := range base.get("env_file").all() {
		paths = append(paths, f.get("path"))
	}
	for _, p := range paths {
		if p.str() != "" && r.Dir != dir {
			p.text = r.path(p.text)
		}
	}
	return base
}

// parseBase returns the top mapping of a file that extends names, or nil.
func (r *reader) parseBase(path string, at Place) *element {
	if top, ok := r.bases[path]; ok {
		return top
	}
	data, err := readAtMost(path, MaxFileSize+1)
	if err != nil {
		r.refuse(at, "cannot read %s: %v", path, errors.Unwrap(err))
		return nil
	}
	before := r.faults
	r.bases[path] = r.parse(Source{path, data})
	if r.bases[path] == nil && r.faults == before {
		r.refuse(at, "%s is empty", path)
	}
	return r.bases[path]
}

func readAtMost(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, int64(limit)))
}

// serviceIndex locates the services of a file by their names.
type serviceIndex map[string]serviceLocation

type serviceLocation struct{ line, offset int32 }

// servicesOf returns the services of a file. It lists them only once, however many others extend them.
func (r *reader) servicesOf(top *element, at Place) serviceIndex {
	if index, listed := r.indexes[top.position]; listed {
		return index
	}
	index := serviceIndex{}
	for _, section := range r.uncountedEntries(top, at) {
		if section.name != "services" {
			continue
		}
		for _, e := range r.uncountedEntries(section.value, at.child(section.name, section.line)) {
			index[e.name] = serviceLocation{int32(e.line), int32(e.value.offset)}
		}
	}
	r.indexes[top.position] = index
	return index
}

// uncountedEntries is entries for a mapping that is only searched. Its own keys are not values of the stack, and the
// size of the file limits them. Keys from << still count, because aliases can multiply them.
func (r *reader) uncountedEntries(y *element, at Place) []entry {
	if y.Kind != yaml.MappingNode || r.closed {
		return nil
	}
	r.values -= y.size / 2
	return r.entries(y, at, 0)
}
