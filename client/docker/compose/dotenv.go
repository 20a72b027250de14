package compose

import (
	"errors"
	"iter"
	"strings"
	"unicode"

	"github.com/swarmnet/swarmnet/internal/util/textfile"
)

// escapes are those of a value in double quotes.
var escapes = strings.NewReplacer(`\n`, "\n", `\r`, "\r", `\t`, "\t", `\"`, `"`, `\\`, `\`, `\$`, "$$")

// composeEscapes are the rare ones, which only Compose replaces.
var composeEscapes = strings.NewReplacer(`\\`, `\\`, `\a`, "\a", `\b`, "\b", `\f`, "\f", `\v`, "\v")

// readDotEnv reads variables for the stack files.
func (r *reader) readDotEnv(file string) {
	text, err := textfile.Read(file)
	if err != nil {
		r.refuse(Place{File: file}, "cannot read it: %v", errors.Unwrap(err))
		return
	}
	for name, a := range r.assignments(file, text) {
		if a.kind == scalar {
			r.vars[name] = r.evaluate(name, a)
		}
	}
}

// evaluate returns the variable for an assignment in .env. Docker's stacks do not read that file, so Compose's rules
// apply. Where they differ from a shell's, --compose must choose them.
func (r *reader) evaluate(name string, a assignment) (v variable) {
	chosen := r.Compose
	r.Compose = true
	v.faults = r.withhold(func() { v.value = r.interpolateValue(name, a.node) })
	r.Compose = chosen
	if a.unlikeShell != "" && !chosen {
		v.faults = append(v.faults, a.Problem("a shell and Compose read %s of %s differently: "+
			"put the value in single quotes, or pass --compose", a.unlikeShell, name))
	}
	return v
}

// interpolateValue is interpolate for the value of a key in a file of variables. Its refusals name only that key,
// because the text after a $ may be a part of a password.
func (r *reader) interpolateValue(key string, value *node) (text string) {
	for _, p := range r.withhold(func() { text, _ = r.interpolate(value.text, value.Place) }) {
		switch {
		case p.Place != value.Place: // it is about a variable that the value uses
		case p.unset != "":
			p = p.Problem("the value of %s uses a variable that is not set: set that, "+
				"or put the value in single quotes to keep its $", key)
		default:
			p = p.Problem("the value of %s has a ${ that is not ${NAME} or ${NAME:-DEFAULT}: "+
				"put the value in single quotes to keep its $", key)
		}
		r.addRefusal(p)
	}
	return text
}

// assignment is a value in the syntax of Compose's .env.
type assignment struct {
	*node
	unlikeShell string // the part that a shell would read differently, or ""
}

// assignments yields the variables of a file in the syntax of Compose's .env, which is close to a shell's. The values
// are not yet interpolated, and null for a name alone. No error shows a value.
func (r *reader) assignments(file, text string) iter.Seq2[string, assignment] {
	return func(yield func(string, assignment) bool) {
		separators := "="
		if r.Compose {
			separators = "=:"
		}
		for at, more := (Place{File: file, Line: 1}), true; more && text != "" && r.spend(at, 1, 0); {
			line, rest, _ := strings.Cut(text, "\n")
			end := strings.IndexAny(line+"=", separators)
			name := strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(line[:end]), "export "))
			switch given := end < len(line); {
			case strings.HasPrefix(name, "#"), name == "" && !given:
			case name == "" || strings.ContainsFunc(name, unicode.IsSpace) || !given && strings.Contains(name, ":"):
				r.refuse(at, "expected NAME=VALUE")
			case given:
				var a assignment
				a, rest = r.dotEnvValue(text[end+1:], at)
				more = yield(name, a)
			default:
				more = yield(name, assignment{node: &node{Place: at}})
			}
			at.Line += strings.Count(text[:len(text)-len(rest)], "\n")
			text = rest
		}
	}
}

// dotEnvValue returns the value with which s begins, and the following lines. A value in quotes may have several lines.
func (r *reader) dotEnvValue(s string, at Place) (a assignment, rest string) {
	quoted := strings.TrimLeft(s, " \t"+noBreakSpace)
	if quoted == "" || quoted[0] != '"' && quoted[0] != '\'' {
		line, rest, _ := strings.Cut(s, "\n")
		return withoutComment(line, at), rest
	}
	a.node = newText(at, "")
	quote, end := quoted[0], 1
	for ; end < len(quoted) && quoted[end] != quote; end++ {
		if quoted[end] == '\\' {
			end++
		}
	}
	if end >= len(quoted) {
		r.refuse(at, "a quote is not closed")
		return a, ""
	}
	after, rest, _ := strings.Cut(quoted[end+1:], "\n")
	after = strings.TrimSpace(after)
	if after != "" && after[0] != '#' {
		r.refuse(at, "the value continues after its closing quote")
	}
	value := quoted[1:end]
	if quote == '\'' {
		a.text = strings.ReplaceAll(strings.ReplaceAll(value, `\'`, `'`), "$", "$$")
		return a, rest
	}
	replaced := composeEscapes.Replace(value)
	if replaced != value {
		a.unlikeShell = "the backslash"
	}
	a.text = escapes.Replace(replaced)
	return a, rest
}

// withoutComment returns an unquoted value. In Compose, a comment only begins after a value and a space.
func withoutComment(line string, at Place) assignment {
	value, _, _ := strings.Cut(strings.TrimSpace(line), " #")
	a := assignment{node: newText(at, strings.TrimSpace(value))}
	inShell, _, _ := strings.Cut(line, "\t#")
	inShell, _, _ = strings.Cut(inShell, " #")
	if strings.TrimSpace(inShell) != a.text {
		a.unlikeShell = "the #"
	}
	return a
}
