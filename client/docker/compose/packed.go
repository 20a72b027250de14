package compose

import (
	"encoding/binary"
	"iter"

	"go.yaml.in/yaml/v4"
)

// packedFile is a parsed YAML document in a compact form. The parser's tree takes up to a hundred times the size of its
// file, which is too much to keep for each file that extends names.
//
// Each element has a record, which begins with its kind, style, tag and line as varints. The rest depends on the kind:
//
//	scalar         the start and the length of its value in texts
//	alias          an index of anchors
//	list, mapping  the number of children, the offset of the record's end (4 bytes), and the children's records
type packedFile struct {
	records []byte
	texts   string
	tags    []string
	anchors []int // offsets of records
}

// element is an unpacked record. Its exported fields are those of yaml.Node.
type element struct {
	Kind  yaml.Kind
	Style yaml.Style
	Tag   string
	Value string
	Line  int

	position
	size  int // the number of children; a mapping has two for each key
	inner int // the offset of the first child, or of the target of an alias
	end   int // the offset of the next sibling
}

// position identifies an element.
type position struct {
	file   *packedFile
	offset int
}

// pack returns the top element of a tree. It keeps no reference to the tree.
func pack(top *yaml.Node) *element {
	p := packer{file: &packedFile{}, tags: map[string]int{}, anchors: map[*yaml.Node]int{}}
	p.add(top)
	p.file.texts = string(p.texts)
	return position{p.file, 0}.unpack()
}

// packer writes a packedFile. Its maps have the indexes of the file's lists.
type packer struct {
	file    *packedFile
	texts   []byte
	tags    map[string]int
	anchors map[*yaml.Node]int
}

func (p *packer) add(y *yaml.Node) {
	f := p.file
	if y.Anchor != "" {
		p.anchors[y] = len(f.anchors)
		f.anchors = append(f.anchors, len(f.records))
	}
	if _, known := p.tags[y.Tag]; !known {
		p.tags[y.Tag] = len(f.tags)
		f.tags = append(f.tags, y.Tag)
	}
	p.write(int(y.Kind), int(y.Style), p.tags[y.Tag], y.Line)
	switch y.Kind {
	case yaml.ScalarNode:
		p.write(len(p.texts), len(y.Value))
		p.texts = append(p.texts, y.Value...)
	case yaml.AliasNode:
		p.write(p.anchors[y.Alias])
	default:
		p.write(len(y.Content))
		endField := len(f.records)
		f.records = binary.LittleEndian.AppendUint32(f.records, 0)
		for _, child := range y.Content {
			p.add(child)
		}
		binary.LittleEndian.PutUint32(f.records[endField:], uint32(len(f.records)))
	}
}

func (p *packer) write(numbers ...int) {
	for _, n := range numbers {
		p.file.records = binary.AppendUvarint(p.file.records, uint64(n))
	}
}

// unpack returns the element at a position, in constant time.
func (p position) unpack() *element {
	f := p.file
	y := &element{position: p, end: p.offset}
	next := func() int {
		n, length := binary.Uvarint(f.records[y.end:])
		y.end += length
		return int(n)
	}
	y.Kind = yaml.Kind(next())
	y.Style = yaml.Style(next())
	y.Tag = f.tags[next()]
	y.Line = next()
	switch y.Kind {
	case yaml.ScalarNode:
		start := next()
		y.Value = f.texts[start : start+next()]
	case yaml.AliasNode:
		y.inner = f.anchors[next()]
	default:
		y.size = next()
		y.inner = y.end + 4
		y.end = int(binary.LittleEndian.Uint32(f.records[y.end:]))
	}
	return y
}

// target returns the element that an alias stands for, or else y.
func target(y *element) *element {
	if y.Kind == yaml.AliasNode {
		return position{y.file, y.inner}.unpack()
	}
	return y
}

// items returns the children of a list with their indexes. Any other element is its own only item.
func (y *element) items() iter.Seq2[int, *element] {
	return func(yield func(int, *element) bool) {
		if y.Kind != yaml.SequenceNode {
			yield(0, y)
			return
		}
		offset := y.inner
		for i := range y.size {
			item := position{y.file, offset}.unpack()
			if !yield(i, item) {
				return
			}
			offset = item.end
		}
	}
}

// pairs returns the keys and values of a mapping, with aliases resolved.
func (y *element) pairs() iter.Seq2[*element, *element] {
	return func(yield func(name, value *element) bool) {
		for offset := y.inner; offset < y.end; {
			name := position{y.file, offset}.unpack()
			value := position{y.file, name.end}.unpack()
			if !yield(target(name), target(value)) {
				return
			}
			offset = value.end
		}
	}
}

// Decode is yaml.Node.Decode for a scalar.
func (y *element) Decode(v any) error {
	return (&yaml.Node{Kind: y.Kind, Style: y.Style, Tag: y.Tag, Value: y.Value}).Decode(v)
}
