package compose

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/swarmnet/swarmnet/client/parse"
)

type kind uint8

const (
	null kind = iota
	scalar
	list
	mapping
)

// node is a value with its origin. A nil node stands for a key that is absent, and can be read like an empty one.
type node struct {
	Place
	kind  kind
	text  string
	tag   string // YAML's, if it takes the scalar for a number or a truth value
	items []*node
	keys  map[string]*node
	// marked is the text with the places of its empty variables, or "" if it has none: see blank.go.
	marked string
	// replaces is set by the tags !override and !reset: the value of an earlier file does not count.
	replaces bool
	// relative is set for a path that has been made absolute.
	relative bool
}

func newText(at Place, text string) *node { return &node{Place: at, kind: scalar, text: text} }
func newMapping(at Place) *node           { return &node{Place: at, kind: mapping, keys: map[string]*node{}} }

// set adds a text to a mapping, unless it is empty.
func (n *node) set(name, text, tag string) *node {
	if text != "" {
		n.keys[name] = &node{Place: n.Place, kind: scalar, text: text, tag: tag}
	}
	return n
}

// below returns the mapping under a key, which it adds if necessary.
func (n *node) below(name string) *node {
	if n.keys[name] == nil || n.keys[name].kind != mapping {
		n.keys[name] = newMapping(n.child(name, n.Line))
	}
	return n.keys[name]
}

// get returns the value below a path of keys.
func (n *node) get(path ...string) *node {
	for _, name := range path {
		if n == nil {
			break
		}
		n = n.keys[name]
	}
	return n
}

func (n *node) names() []string {
	if n == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(n.keys))
}

func (n *node) all() []*node {
	if n == nil {
		return nil
	}
	return n.items
}

func (n *node) str() string {
	if n == nil {
		return ""
	}
	return n.text
}

func (n *node) strs() (out []string) {
	for _, item := range n.all() {
		out = append(out, item.text)
	}
	return out
}

func (n *node) pairs() map[string]string {
	if n == nil {
		return nil
	}
	out := map[string]string{}
	for name, v := range n.keys {
		out[name] = v.text
	}
	return out
}

// The methods below convert a scalar. They return the zero value if it is absent or refused.

func (r *reader) want(n *node, ok bool, what string) {
	if !ok {
		r.refuse(n.Place, "%q is not %s", n.text, what)
	}
}

func (r *reader) truth(n *node) bool {
	if n == nil {
		return false
	}
	word := strings.ToLower(n.text)
	yes := slices.Contains([]string{"true", "yes", "y", "on"}, word)
	r.want(n, yes || slices.Contains([]string{"false", "no", "n", "off"}, word), "true or false")
	return yes
}

func (r *reader) integer(n *node) int64 {
	if n == nil {
		return 0
	}
	base := 10
	if n.tag == "!!int" {
		base = 0
	}
	v, err := strconv.ParseInt(n.text, base, 64)
	r.want(n, err == nil, "a whole number")
	return v
}

// count returns a number that is not negative, or nil.
func (r *reader) count(n *node) *uint64 {
	if n == nil {
		return nil
	}
	v := r.integer(n)
	r.want(n, v >= 0 && v < 1<<32, "a number from 0 to 4294967295")
	return new(uint64(uint32(v)))
}

func (r *reader) duration(n *node) *time.Duration {
	if n == nil {
		return nil
	}
	d, err := time.ParseDuration(n.text)
	r.want(n, err == nil && d >= 0, "a time such as 30s or 1m30s")
	return &d
}

func (r *reader) size(n *node) int64 {
	if n == nil {
		return 0
	}
	v, err := units.RAMInBytes(n.text)
	r.want(n, err == nil && v >= 0, "a size such as 512M or 1.5G")
	return max(v, 0)
}

func (r *reader) cpus(n *node) int64 {
	if n.str() == "" {
		return 0
	}
	v, err := parse.NanoCPUs(n.text)
	r.want(n, err == nil, "a number of processors such as 0.5")
	return int64(v)
}

// permissions returns a file's mode. A number without a leading zero is decimal, as YAML has it and as
// `docker stack config` prints it. A text is octal. Either is refused if its author may have meant the other.
func (r *reader) permissions(n *node) uint32 {
	base := 8
	if n.tag == "!!int" {
		base = 0
	}
	v, err := strconv.ParseUint(strings.Replace(n.text, "0o", "0", 1), base, 12)
	r.want(n, err == nil, "a mode such as 0440")
	asOctal, octalErr := strconv.ParseUint(n.text, 8, 12)
	asDecimal, _ := strconv.ParseUint(n.text, 10, 64)
	hasTwoReadings := err == nil && octalErr == nil && n.text[0] != '0' && asOctal != asDecimal
	// Nobody means 0511.
	meansDecimal := (isPlausibleMode(asDecimal) && !isPlausibleMode(asOctal)) || asDecimal == 0o777
	switch isDecimal := base == 0; {
	case !hasTwoReadings, isDecimal == meansDecimal:
	case isDecimal:
		r.refuse(n.Place, "YAML reads %s as a decimal number: write 0%[1]s if you mean it as chmod does, or else %#[2]o",
			n.text, asDecimal)
	default:
		r.refuse(n.Place, "the text %s is octal, which gives an odd mode: write %#o, or 0%[1]s if you mean that",
			n.text, asDecimal)
	}
	return uint32(v)
}

// isPlausibleMode reports whether the owner may read, the group may do no more than the owner, and others no more than
// the group.
func isPlausibleMode(mode uint64) bool {
	owner, group, others := mode>>6&7, mode>>3&7, mode&7
	return owner&4 != 0 && group&^owner == 0 && others&^group == 0
}

func (r *reader) oneOf(n *node, words ...string) string {
	if n.str() != "" {
		r.want(n, slices.Contains(words, n.text), "one of "+strings.Join(words, ", "))
	}
	return n.str()
}

// need returns the text of a key that must be there.
func (r *reader) need(n *node, name string) string {
	text := n.get(name).str()
	if text == "" {
		r.refuse(n.Place, "%s is missing", name)
	}
	return text
}

func orZero[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}
