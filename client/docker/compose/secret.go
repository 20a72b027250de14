package compose

import (
	"bytes"
	"cmp"
	"errors"
	"os"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/model"
)

// Secret is a secret or a config of a stack.
type Secret struct {
	Place
	Kind      model.SecretKind
	Name      string
	Labels    map[string]string
	External  bool
	Templated bool

	file string
	text *string // in place of file; nil if that is a variable which is not set
}

// Content returns the bytes as they are, but at most limit + 1 of them, and a warning or "".
func (s Secret) Content(limit int) (data []byte, warning string, err error) {
	switch {
	case s.text != nil:
		return []byte(*s.text), "", nil
	case s.file == "":
		return nil, "", errors.New("its variable is not set")
	}
	data, err = readAtMost(s.file, limit+1)
	switch {
	case bytes.HasPrefix(data, []byte("\xef\xbb\xbf")), bytes.HasPrefix(data, []byte("\xff\xfe")):
		warning = "the file begins with a byte-order mark, which tasks will read as a part of it"
	case s.Kind == model.KindSecret && bytes.HasSuffix(data, []byte("\r\n")) && bytes.Count(data, []byte("\n")) == 1:
		warning = "the file ends with CR LF, which tasks will read as a part of it"
	}
	return data, warning, err
}

func section(kind model.SecretKind) string { return kind.String() + "s" }

// use returns the name of the secret or config with a key, which a service uses.
func (b *builder) use(kind model.SecretKind, key string, at Place) string {
	declared := b.declared(section(kind), key, at)
	b.secrets[declared] = true
	name, _ := b.nameOf(key, declared)
	return name
}

// files returns a service's references to secrets or to configs.
func (b *builder) files(kind model.SecretKind, service *node) (out []swarm.SecretReference) {
	for _, n := range service.get(section(kind)).all() {
		key := b.need(n, "source")
		if key == "" {
			continue
		}
		f := &swarm.SecretReferenceFileTarget{
			Name: cmp.Or(n.get("target").str(), key), Mode: 0o444,
			UID: cmp.Or(n.get("uid").str(), "0"), GID: cmp.Or(n.get("gid").str(), "0"),
		}
		if mode := n.get("mode"); mode != nil {
			f.Mode = os.FileMode(b.permissions(mode))
		}
		out = append(out, swarm.SecretReference{SecretName: b.use(kind, key, n.Place), File: f})
	}
	slices.SortStableFunc(out, func(a, b swarm.SecretReference) int { return cmp.Compare(a.SecretName, b.SecretName) })
	return out
}

func (b *builder) contents(kind model.SecretKind) (out []Secret) {
	own := map[string]bool{}
	ofBuilds := b.secretsOfBuilds()
	for _, key := range b.root.get(section(kind)).names() {
		n := b.root.get(section(kind), key)
		s := Secret{Place: n.Place, Kind: kind, file: n.get("file").str(), Labels: b.labels(n.get("labels"))}
		s.Templated = b.oneOf(n.get("template_driver"), "golang") != ""
		sources := slices.DeleteFunc([]*node{n.get("file"), n.get("environment"), n.get("content")},
			func(n *node) bool { return n == nil })
		s.Name, s.External = b.nameOf(key, n)
		switch {
		case (s.External || ofBuilds[n]) && !b.secrets[n]:
			continue
		case s.External:
		case len(sources) != 1 || sources[0].text == "":
			b.refuse(n.Place, "expected one source: file, environment, external or, for a config, content")
		case own[s.Name]:
			b.refuse(n.Place, "another %s of the stack has the name %s, too", kind, s.Name)
		default:
			own[s.Name], s.Place = true, sources[0].Place
			if v, set := b.lookup(sources[0].text); set && n.get("environment") != nil {
				s.text = &v
			} else if n.get("content") != nil {
				s.text = &sources[0].text
			}
		}
		out = append(out, s)
	}
	return out
}
