package compose

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/swarmnet/swarmnet/internal/util/spelling"
)

// read converts the value of a key to its long form. It returns nil if the value is absent or refused. The table of
// keys bounds the depth, so aliases are followed without a copy, and those in unused extensions cost nothing.
func (r *reader) read(k key, y *element, at Place) *node {
	y = target(y)
	if !r.spend(at, 1, len(at.Key)) {
		return nil
	}
	switch {
	case y.Tag == "!reset", r.Compose && k.replaced && isNull(y):
		return &node{Place: at, replaces: true}
	case y.Tag != "!override" && !strings.HasPrefix(y.Tag, "!!"):
		r.refuse(at, "the tag %s is unknown: put a text that begins with ! in quotes", y.Tag)
		return nil
	case isNull(y):
		return nil
	}
	var n *node
	switch k.shape {
	case oneText:
		n = r.readTextOf(k, y, at)
	case texts, objects:
		n = r.readList(k, y, at)
	case pairs:
		n = r.readPairs(k, y, at)
	case hosts:
		n = r.readHosts(y, at)
	case object:
		n = r.readObject(k, y, at)
	case named:
		n = r.readNamed(k, y, at)
	}
	if n != nil {
		n.replaces = y.Tag == "!override"
	}
	return n
}

func isNull(y *element) bool { return y.Kind == yaml.ScalarNode && y.Tag == "!!null" }

func (r *reader) refuseShape(y *element, at Place, wanted string) {
	found := map[yaml.Kind]string{yaml.ScalarNode: "a text", yaml.SequenceNode: "a list", yaml.MappingNode: "a mapping"}
	hint := ""
	switch {
	case isNull(y):
		found[y.Kind] = "nothing"
	case y.Kind == yaml.MappingNode:
		hint = `: check the indentation, and put a text with ": " or "{" in quotes`
	}
	r.refuse(at, "expected %s, not %s%s", wanted, found[y.Kind], hint)
}

// readTextOf is readText for the value of a key.
func (r *reader) readTextOf(k key, y *element, at Place) *node {
	r.restricting = k.restricts
	defer func() { r.restricting = false }()
	r.gaps = nil
	n := r.readText(y, at)
	if n != nil && k.source != nil {
		r.refuseGaps(n, k.source)
	}
	return n
}

func (r *reader) readText(y *element, at Place) *node {
	y = target(y)
	if y.Kind != yaml.ScalarNode || isNull(y) {
		r.refuseShape(y, at, "a text")
		return nil
	}
	if !r.spend(at, 1, len(y.Value)) {
		return nil
	}
	n := newText(at, y.Value)
	switch {
	case y.Style == 0 && slices.Contains([]string{"!!int", "!!float", "!!bool"}, y.Tag):
		n.tag = y.Tag
	case !r.Verbatim:
		before := r.unsetUses
		text, ok := r.interpolate(y.Value, at)
		if !ok || r.unsetUses > before { // further checks would only refuse the gap
			return nil
		}
		n.text = text
		n.marked = markBlanks(text, r.gaps)
	}
	return n
}

// readList reads a list of texts or of objects. A text in place of the list is its short form, or its only item.
func (r *reader) readList(k key, y *element, at Place) *node {
	n := &node{Place: at, kind: list}
	switch {
	case y.Kind == yaml.MappingNode:
		r.refuseShape(y, at, "a list")
		return nil
	case y.Kind == yaml.ScalarNode && k.shape == texts && k.short != nil:
		return r.readShort(k, y, at)
	}
	for i, y := range y.items() {
		var item *node
		if at := at.item(i, y.Line); k.shape == texts {
			item = r.readText(y, at)
		} else {
			item = r.readObject(k, target(y), at)
		}
		switch {
		case item == nil:
		case item.kind == list: // a range of ports
			n.items = append(n.items, item.items...)
		default:
			n.items = append(n.items, item)
		}
	}
	return n
}

func (r *reader) readShort(k key, y *element, at Place) *node {
	n := r.readTextOf(k, y, at)
	if n == nil || r.open(n.text) {
		return n
	}
	if strings.Contains(n.text, noBreakSpace) {
		r.refuseIfActive(at.Problem("it has a no-break space, which separates no words: use plain ones, or the long form"))
		return nil
	}
	long := k.short(r, n)
	if long != nil {
		long.marked = n.marked
	}
	return long
}

func (r *reader) readObject(k key, y *element, at Place) (n *node) {
	switch {
	case y.Kind == yaml.ScalarNode && k.short != nil:
		n = r.readShort(k, y, at)
	case y.Kind != yaml.MappingNode:
		r.refuseShape(y, at, "a mapping")
	default:
		n = r.readKeys(k, y, at)
	}
	if n != nil && n.kind == mapping && k.finish != nil {
		k.finish(r, n)
	}
	return n
}

func (r *reader) readKeys(k key, y *element, at Place) *node {
	n := newMapping(at)
	for _, e := range r.entries(y, at, 0) {
		at := at.child(e.name, e.line)
		switch sub, known := k.find(e.name); {
		case !known && e.name == "x-swarmnet" && k.name == "deploy":
			r.refuseIfActive(at.Problem("it belongs beside deploy, directly under the service"))
		case !known && strings.HasPrefix(e.name, "x-"):
		case !known:
			r.refuse(at, "there is no such key%s", k.suggest(e.name))
		case r.obeys(sub):
			if v := r.read(sub, e.value, at); v != nil {
				n.keys[e.name] = v
			}
		case sub.harmless, r.asksNothing(sub, e.value, at):
		case sub.decided:
			r.decide(at, "ignored: %s", sub.note)
		case sub.use == passedOver:
			r.warn(at, "ignored: %s", sub.note)
			if sub.inBuild {
				r.skipsBuild[r.reading] = true
			}
		default:
			r.refuseIfActive(at.Problem("not possible: %s", sub.note))
		}
	}
	return n
}

// obeys reports whether a key works with the options.
func (o Options) obeys(k key) bool {
	switch {
	case k.inBuild && o.Build, k.inPrivileged && o.AllowPrivileged:
		return true
	}
	return k.use == works
}

// asksNothing reports whether the value of a key that does not work is empty, false or the usual one.
func (r *reader) asksNothing(k key, y *element, at Place) bool {
	y = target(y)
	if y.Kind != yaml.ScalarNode {
		return y.size == 0
	}
	text := y.Value
	if k.use == refused && !r.Verbatim { // as for ${CPUSET:-}
		text, _ = r.interpolate(text, at)
	}
	return isNull(y) || y.Tag == "!!bool" && text == "false" || text == "" || text == k.usual
}

func (k key) suggest(name string) string {
	if strings.Contains(name, noBreakSpace) {
		return ": the line has a no-break space"
	}
	best, distance := "", min(3, len(name))
	for _, sub := range k.keys {
		if _, below := sub.find(name); below && sub.shape == object && sub.use == works {
			return ": it belongs under " + sub.name
		}
		if len(name) > 64 {
			break
		}
		if d := spelling.Distance(strings.ToLower(name), sub.name); d < distance {
			best, distance = fmt.Sprintf(": did you mean %s?", sub.name), d
		}
	}
	return best
}

// readNamed reads objects under names of the user's choice. A list has only the names.
func (r *reader) readNamed(k key, y *element, at Place) *node {
	n := newMapping(at)
	if y.Kind != yaml.MappingNode && k.listed {
		for _, item := range r.readList(key{shape: texts}, y, at).all() {
			n.keys[item.text] = newMapping(at.child(item.text, item.Line))
			if r.Compose && k.name == "depends_on" { // these override an earlier file
				n.keys[item.text].set("condition", started, "").set("required", "true", "!!bool")
			}
		}
		return n
	}
	if y.Kind != yaml.MappingNode {
		r.refuseShape(y, at, "a mapping")
		return nil
	}
	k.shape = object
	defer func(outer string) { r.reading = outer }(r.reading)
	for _, e := range r.entries(y, at, 0) {
		if k.name == "services" {
			r.reading = e.name
		}
		at := at.child(e.name, e.line)
		n.keys[e.name] = r.read(k, e.value, at)
		if n.keys[e.name] == nil {
			n.keys[e.name] = newMapping(at)
		}
	}
	return n
}

// readPairs reads a mapping of texts, or a list of KEY=VALUE. A key without a value gets a null node.
func (r *reader) readPairs(k key, y *element, at Place) *node {
	n := newMapping(at)
	if y.Kind != yaml.MappingNode {
		for _, item := range r.readList(key{shape: texts}, y, at).all() {
			if !n.setPair(item.Place, item.text) {
				r.refuse(item.Place, "expected KEY=VALUE, and the key is empty")
			}
			name, _, _ := strings.Cut(item.text, "=")
			_, n.keys[name].marked, _ = strings.Cut(item.marked, "=")
		}
		return n
	}
	for _, e := range r.entries(y, at, 0) {
		at := at.child(e.name, e.line)
		option := key{restricts: k.name == "driver_opts" && isHostBinding(e.name)}
		if k.name == "driver_opts" && e.name == "device" {
			option.source = afterServer
		}
		v := r.read(option, e.value, at)
		if v == nil {
			v = &node{Place: at}
		}
		var typed any
		if v.tag != "" && target(e.value).Decode(&typed) == nil && fmt.Sprint(typed) != v.text {
			v.text = fmt.Sprint(typed)
			if v.tag != "!!bool" {
				r.refuseIfActive(at.Problem("YAML changes this number, as 1.10 to 1.1 and 010 to 8: put it in quotes"))
			}
		}
		v.tag, n.keys[e.name] = "", v
		if e.name == "" {
			r.refuse(at, "the key is empty")
		}
	}
	return n
}

// setPair adds KEY=VALUE or KEY to a mapping, and reports whether there is a key.
func (n *node) setPair(at Place, pair string) bool {
	name, value, given := strings.Cut(pair, "=")
	n.keys[name] = newText(at, value)
	if !given {
		n.keys[name].kind = null
	}
	return name != ""
}

// readHosts reads a list of NAME:ADDRESS, or a mapping from names to one or more addresses.
func (r *reader) readHosts(y *element, at Place) *node {
	if y.Kind != yaml.MappingNode {
		return r.readList(key{shape: texts}, y, at)
	}
	n := &node{Place: at, kind: list}
	for _, e := range r.entries(y, at, 0) {
		for _, addr := range r.read(key{shape: texts}, e.value, at.child(e.name, e.line)).all() {
			n.items = append(n.items, newText(addr.Place, e.name+":"+addr.text))
		}
	}
	slices.SortFunc(n.items, func(a, b *node) int { return strings.Compare(a.text, b.text) })
	return n
}

type entry struct {
	name  string
	line  int
	value *element
}

// entries returns the keys of a mapping, and those that it takes from others by <<. The first of equal keys counts.
func (r *reader) entries(y *element, at Place, depth int) (out []entry) {
	if depth > maxNesting {
		r.refuse(at, "<< is nested more than %d deep, or an anchor contains itself", maxNesting)
		r.values, r.closed = maxValues+1, true
	}
	if !r.spend(at, 1+y.size/2, 0) {
		return nil
	}
	lines := map[string]int{}
	var merged []*element
	for name, value := range y.pairs() {
		switch first, twice := lines[name.Value]; {
		case name.Kind != yaml.ScalarNode:
			r.refuse(Place{at.File, name.Line, at.Key}, "a key is no text: put a value with {{ in quotes")
		case name.Tag == "!!merge":
			for _, other := range value.items() {
				merged = append(merged, other)
			}
		case twice:
			r.refuse(at.child(name.Value, name.Line), "the key is in line %d already", first)
		default:
			lines[name.Value], out = name.Line, append(out, entry{name.Value, name.Line, value})
		}
	}
	for _, other := range merged {
		other = target(other)
		if other.Kind != yaml.MappingNode {
			r.refuseShape(other, at.child("<<", other.Line), "a mapping")
			continue
		}
		for _, e := range r.entries(other, at, depth+1) {
			if _, has := lines[e.name]; !has && r.spend(at, 1, 0) {
				lines[e.name], out = e.line, append(out, e)
			}
		}
	}
	return out
}
