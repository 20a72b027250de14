package compose

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/swarmnet/swarmnet/internal/util/textfile"
)

// finishEnvironment moves the contents of env_file and label_file into environment and labels, whose own entries win.
func (r *reader) finishEnvironment(s *node) {
	env, labels := newMapping(s.Place), newMapping(s.Place)
	inEnvFile := func(name string) (string, bool) {
		if v, set := r.lookup(name); set {
			return v, true
		}
		return firstText(s.get("environment", name), env.get(name))
	}
	for _, f := range s.get("env_file").all() {
		if r.need(f, "path") != "" {
			r.readEnvFile(env, f, inEnvFile)
		}
	}
	for _, f := range s.get("label_file").all() {
		own := newMapping(f.Place)
		r.readEnvFile(own, as("path")(r, f), func(name string) (string, bool) {
			return firstText(labels.get(name), own.get(name))
		})
		maps.Copy(labels.keys, own.keys)
	}
	delete(s.keys, "env_file")
	delete(s.keys, "label_file")
	for name, read := range map[string]*node{"environment": env, "labels": labels} {
		if own := s.get(name); own != nil {
			read.Place, read.replaces = own.Place, own.replaces
			maps.Copy(read.keys, own.keys)
		}
		if len(read.keys) > 0 {
			s.keys[name] = read
		}
	}
	for _, name := range env.names() {
		r.inherit(name, env.keys[name])
	}
}

func firstText(all ...*node) (string, bool) {
	for _, n := range all {
		if n != nil && n.kind == scalar {
			return n.text, true
		}
	}
	return "", false
}

// readEnvFile adds the variables of an item of env_file to a mapping. For Compose, they may use those of scope.
func (r *reader) readEnvFile(to, f *node, scope func(string) (string, bool)) {
	path, raw := f.get("path").str(), r.oneOf(f.get("format"), "raw") != ""
	required := r.truth(cmp.Or(f.get("required"), newText(f.Place, "true")))
	text, err := textfile.Read(r.path(path))
	if err != nil && (required || !errors.Is(err, fs.ErrNotExist)) {
		r.refuse(f.Place, "cannot read %s: %v", r.path(path), errors.Unwrap(err))
	}
	if !r.spend(f.Place, strings.Count(text, "\n"), len(text)) {
		return
	}
	if raw || !r.Compose {
		r.readLines(to, path, text, raw, scope)
		return
	}
	r.scope = scope
	for name, v := range r.assignments(path, text) {
		if v.kind == scalar {
			v.markIfEmpty(name)
			v.text = r.interpolateValue(name, v.node)
			v.marked = cmp.Or(v.marked, markBlanks(v.text, r.gaps))
			to.keys[name] = v.node
		} else if outer, set := scope(name); set && r.spend(v.Place, 0, len(outer)) {
			to.keys[name] = newText(v.Place, outer)
			to.keys[name].markIfEmpty(name)
		}
	}
	r.scope = r.lookup
}

// readLines adds the lines of a file to a mapping. As with Docker's --env-file, nothing in a value is special.
func (r *reader) readLines(to *node, path, text string, raw bool, scope func(string) (string, bool)) {
	for i, line := range strings.Split(text, "\n") {
		at := Place{File: path, Line: i + 1}
		line = strings.TrimLeftFunc(line, unicode.IsSpace)
		name, value, given := strings.Cut(line, "=")
		switch {
		case line == "" || line[0] == '#':
		case strings.ContainsFunc(name, unicode.IsSpace) || !to.setPair(at, line):
			r.refuse(at, "expected NAME=VALUE, without export and without a space in the name: see --compose")
		case given && value == "": // CI writes such files, too
			to.keys[name].markIfEmpty(name)
		case !raw:
			if special := specialInCompose(value, scope); special != "" {
				r.refuseAmbiguous(at, special+" of "+name,
					"write the plain value, or give an env_file `format: raw` to keep it as it is")
			}
			if opensQuotes(value) && !strings.Contains(value[1:], value[:1]) {
				return // the next lines are parts of the value, and their errors would show them as names
			}
		}
	}
}

func opensQuotes(value string) bool { return strings.IndexAny(value, `"'`) == 0 }

// dollarSyntax matches $$, ${…} and $NAME. Its group is the name of the last.
var dollarSyntax = regexp.MustCompile(`\$\$|\$\{[A-Za-z_][^{}]*\}|\$([A-Za-z_]\w*)`)

// usesVariable reports whether a value has ${…}, or a $NAME that is set. Any other $ is taken for a part of a password.
func usesVariable(value string, scope func(string) (string, bool)) bool {
	return slices.ContainsFunc(dollarSyntax.FindAllStringSubmatch(value, -1), func(match []string) bool {
		if match[1] == "" {
			return match[0] != "$$"
		}
		_, set := scope(match[1])
		return set
	})
}

// specialInCompose names the part of a value that Compose would not take literally, or returns "".
func specialInCompose(value string, scope func(string) (string, bool)) string {
	switch {
	case opensQuotes(value):
		return "the quotes"
	case strings.Contains(value, " #"):
		return "the comment"
	case usesVariable(value, scope):
		return "the $"
	case value != strings.TrimSpace(value):
		return "the outer spaces"
	}
	return ""
}
