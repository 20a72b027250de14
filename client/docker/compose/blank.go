package compose

import (
	"cmp"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// CI systems turn a missing secret into an empty variable. The files are valid then, so only a comparison with the
// running service shows that it would lose a password.

// blankMark encloses the name of an empty variable in node.marked. No valid setting has this character.
const blankMark = "\x00"

func blankOf(name string) string { return blankMark + name + blankMark }

// markIfEmpty marks a text that is the whole value of a variable.
func (n *node) markIfEmpty(name string) {
	if n.text == "" {
		n.marked = blankOf(name)
	}
}

// markBlanks returns a text with a mark for each gap that is not meant, or "" if it has none.
func markBlanks(text string, gaps []gap) string {
	var out strings.Builder
	done := 0
	for _, g := range gaps {
		if !g.meant && g.offset <= len(text) { // a refused text is empty
			out.WriteString(text[done:g.offset] + blankOf(g.name))
			done = g.offset
		}
	}
	if out.Len() == 0 {
		return ""
	}
	return out.String() + text[done:]
}

// filledBlanks returns the variables of a marked text, if another text equals it except for values in their places.
func filledBlanks(marked, other string) (names []string) {
	var literals []string
	for i, part := range strings.Split(marked, blankMark) {
		if i%2 == 0 {
			literals = append(literals, part)
		} else if !slices.Contains(names, part) {
			names = append(names, part)
		}
	}
	if len(literals) < 2 || other == strings.Join(literals, "") {
		return nil
	}
	rest, begins := strings.CutPrefix(other, literals[0])
	rest, ends := strings.CutSuffix(rest, literals[len(literals)-1])
	matches := begins && ends
	for _, literal := range literals[1 : len(literals)-1] {
		var found bool
		_, rest, found = strings.Cut(rest, literal)
		matches = matches && found
	}
	if !matches {
		return nil
	}
	return names
}

// withoutQuoting removes the characters in which the words of a command differ from its line.
var withoutQuoting = strings.NewReplacer(" ", "", "\t", "", "\n", "", `"`, "", `'`, "", `\`, "")

// markedCommand returns the marked text of a command, which the file has as a line or as a list.
func markedCommand(n *node) string {
	if n != nil && n.marked != "" {
		return n.marked
	}
	var line strings.Builder
	for _, word := range n.all() {
		line.WriteString(cmp.Or(word.marked, word.text))
	}
	return line.String()
}

// LostValues returns a refusal for each value that a running service would lose only because a variable is unset or
// empty. A service that never had the value does without it, because such variables are often optional.
func (s Service) LostValues(old model.TaskSpec) (refusals Problems) {
	refuseBlanks := func(n *node, marked, was string) {
		names := filledBlanks(marked, was)
		if names == nil || strings.Contains(was, model.Hidden) { // the read-only role cannot compare
			return
		}
		fix := "write ${" + names[0] + ":-}"
		if fromEnvFile(n) {
			fix = "remove the line"
		}
		refusals = append(refusals, n.Problem("the variable %s is empty, and the service would lose its value: "+
			"set it, or %s if you mean that", strings.Join(names, " or "), fix))
	}
	for _, entry := range old.Env {
		name, was, _ := strings.Cut(entry, "=")
		if slices.Contains(s.Spec.Task.Container.UnsetEnv, name) {
			refusals = append(refusals, s.At("environment", name).Problem(
				"the variable %s is not set, and the service would lose its value: set it, or remove the entry", name))
		} else if n := s.node.get("environment", name); n != nil {
			refuseBlanks(n, n.marked, was)
		}
	}
	if old.Container == nil {
		return refusals
	}
	for key, was := range map[string][]string{"entrypoint": old.Container.Entrypoint, "command": old.Container.Args} {
		n := s.node.get(key)
		refuseBlanks(n, withoutQuoting.Replace(markedCommand(n)), withoutQuoting.Replace(strings.Join(was, "")))
	}
	return refusals
}
