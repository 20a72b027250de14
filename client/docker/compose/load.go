// Package compose reads stack files, which have the Compose format.
//
// Load checks the keys of each file against one table, replaces variables, expands short forms, and merges the files.
// Document.Stack then builds the specs that `docker stack deploy` would send, and translates them. Every warning and
// every refusal names a file and a line.
package compose

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"runtime"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/swarmnet/swarmnet/internal/util/homedir"
	"github.com/swarmnet/swarmnet/internal/util/textfile"
	"github.com/swarmnet/swarmnet/internal/util/yamlfile"
)

// These are the limits of a stack. docs/reference/limits.md and stack-rules.md list them.
const (
	MaxFileSize = 4 << 20
	maxNesting  = 64
	maxValues   = 500_000  // after aliases and ranges of ports are expanded
	maxText     = 64 << 20 // bytes of all values, after variables are replaced
)

const noBreakSpace = "\u00a0"

// Source is the content of a stack file.
type Source struct {
	Name string
	Data []byte
}

// Options are the surroundings of the files.
type Options struct {
	// Dir is the absolute directory at which relative paths start.
	Dir string
	// Env returns a variable of the environment. It wins over EnvFiles, of which a later one wins over an earlier one.
	Env      func(name string) (string, bool)
	EnvFiles []string
	// Verbatim leaves variables as they are. The result can only be printed.
	Verbatim bool
	// Compose selects the meaning of `docker compose` where that of `docker stack` differs.
	Compose bool
	// Build reads the key build, which is otherwise ignored.
	Build bool
	// AllowPrivileged reads the keys for host access, which are otherwise ignored.
	AllowPrivileged bool
}

// Document is the merged content of stack files, with all values in their long forms.
type Document struct {
	// Floats reports whether an address is a floating address of the cluster. It is nil if no cluster is asked.
	Floats func(netip.Addr) bool

	r    *reader
	root *node
}

// reader is the state of reading one stack.
type reader struct {
	Options
	report
	vars         map[string]variable              // of EnvFiles
	scope        func(name string) (string, bool) // the variables of the text that is being read
	top          *element                         // of the file that is being read
	bases        map[string]*element              // the files that extends has named, by path
	indexes      map[position]serviceIndex        // of the files in which extends has looked, by their top
	extending    []position                       // the services that are being read for extends
	unsetUses    int                              // of variables without a value, so far
	values, text int                              // used so far
	reading      string                           // the key of the service that is being read
	gaps         []gap                            // the empty variables of the last interpolated text
	restricting  bool                             // the text that is being read is of a key that restricts
	skipsBuild   map[string]bool                  // the services whose key build is ignored
	deferred     map[string]Problems              // by service; see refuseIfActive
}

// Load reads and merges files. A later file overrides an earlier one. The error is of type Problems.
func Load(files []Source, o Options) (*Document, error) {
	r := &reader{Options: o, vars: map[string]variable{}, bases: map[string]*element{}}
	r.indexes = map[position]serviceIndex{}
	r.deferred = map[string]Problems{}
	r.skipsBuild = map[string]bool{}
	r.scope = r.lookup
	for _, name := range o.EnvFiles {
		r.readDotEnv(name)
	}
	d, top := &Document{r: r}, topKey()
	for _, f := range files {
		r.top = r.parse(f)
		if r.top == nil {
			continue
		}
		next := r.read(top, r.top, Place{File: f.Name, Line: r.top.Line})
		if !o.Compose { // so a later file's env_file overrides an earlier one's environment
			r.eachService(next, r.finishEnvironment)
			r.refuseOverrides(d.root, next)
		}
		d.root = merger{o.Compose}.merge(top, d.root, next)
	}
	if o.Compose {
		r.eachService(d.root, r.finishEnvironment)
		jobs := r.awaited(d.root)
		r.eachService(d.root, func(s *node) { d.restate(s, jobs[s]) })
	}
	r.eachService(d.root, d.restateNetworkMode)
	r.judge(d.root)
	if len(r.refusals) == 0 && len(d.root.get("services").names()) == 0 && len(files) > 0 {
		r.refuse(Place{File: files[0].Name}, "it has no services: a stack file lists them under the key services")
	}
	return d, r.err()
}

// eachService completes the services of a file, unless it is only printed.
func (r *reader) eachService(root *node, finish func(service *node)) {
	for _, name := range root.get("services").names() {
		if s := root.get("services", name); s.kind == mapping && !r.Verbatim {
			r.deferred[name] = append(r.deferred[name], r.withhold(func() { finish(s) })...)
		}
	}
}

// Warnings returns what Load and Stack have passed over or found doubtful, also if they have failed.
func (d *Document) Warnings() []Problem { return sorted(d.r.warnings) }

// parse returns the top mapping of a file, or nil.
func (r *reader) parse(f Source) *element {
	if len(f.Data) > MaxFileSize/4 {
		defer runtime.GC() // otherwise the tree of the next file may be built before this one is freed
	}
	tree := r.parseTree(f)
	if tree == nil {
		return nil
	}
	return pack(tree)
}

func (r *reader) parseTree(f Source) *yaml.Node {
	whole := Place{File: f.Name}
	if len(f.Data) > MaxFileSize {
		r.refuse(whole, "it is larger than %d MiB: split the stack", MaxFileSize>>20)
		return nil
	}
	text, err := textfile.Decode(f.Data)
	if err != nil {
		r.refuse(whole, "%v", err)
		return nil
	}
	top, fault := yamlfile.Parse(text)
	if fault != nil {
		r.refuse(Place{File: f.Name, Line: fault.Line}, "%s", fault.Why)
	}
	return top
}

// spend counts values and bytes, and reports whether the limits allow them.
func (r *reader) spend(at Place, values, bytes int) bool {
	if r.values > maxValues || r.text > maxText {
		return false
	}
	r.values, r.text = r.values+values, r.text+bytes
	switch {
	case r.values > maxValues:
		r.refuse(at, "the stack has more than %d values, with aliases and ranges written out", maxValues)
	case r.text > maxText:
		r.refuse(at, "the stack has more than %d MiB of text, with aliases and variables written out", maxText>>20)
	default:
		return true
	}
	r.closed = true
	return false
}

// path returns the absolute form of a path in a file.
func (r *reader) path(p string) string {
	p = homedir.Expand(p, r.lookup)
	if filepath.IsAbs(p) || strings.HasPrefix(p, "/") || r.open(p) {
		return p
	}
	return filepath.Join(r.Dir, p)
}

// open reports whether a text still has variables.
func (r *reader) open(text string) bool { return r.Verbatim && strings.Contains(text, "$") }

// YAML returns the document as one file with the same meaning. It lacks the keys that are passed over.
func (d *Document) YAML() ([]byte, error) {
	var out strings.Builder
	enc := yaml.NewEncoder(&out)
	enc.SetIndent(2)
	if err := enc.Encode(d.r.encode(d.root)); err != nil {
		return nil, fmt.Errorf("cannot write the stack: %w", err)
	}
	return []byte(out.String()), nil
}

func (r *reader) encode(n *node) *yaml.Node {
	switch n.kind {
	case scalar:
		text := n.text
		if !r.Verbatim {
			text = strings.ReplaceAll(text, "$", "$$")
		}
		return encodeText(text, n.tag)
	case list:
		y := &yaml.Node{Kind: yaml.SequenceNode}
		for _, item := range n.items {
			y.Content = append(y.Content, r.encode(item))
		}
		return y
	case mapping:
		y := &yaml.Node{Kind: yaml.MappingNode}
		for _, name := range n.names() {
			y.Content = append(y.Content, encodeText(name, ""), r.encode(n.keys[name]))
		}
		return y
	}
	return encodeText("null", "!!null")
}

func encodeText(text, tag string) *yaml.Node {
	y := &yaml.Node{Kind: yaml.ScalarNode, Tag: tag, Value: text}
	if tag == "" {
		y.Tag = "!!str"
	}
	// The encoder's block style loses leading white space, and it leaves the merge key without quotes.
	if text != strings.TrimLeft(text, " \t\n\u2028\u2029") || text == "<<" {
		y.Style = yaml.DoubleQuotedStyle
	}
	return y
}
