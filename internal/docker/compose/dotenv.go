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
	for name, n := range r.assignments(file, text) {
		if n.kind == scalar {
			v := variable{file: file}
			v.faults = r.withhold(func() { v.value, _ = r.interpolate(n.text, n.Place) })
			r.vars[name] = v
		}
	}
}

// assignments yields the variables of a file in the syntax of Compose's .env, which is close to a shell's. The values
// are not yet interpolated, and null for a name alone. No error shows a value.
func (r *reader) assignments(file, text string) iter.Seq2[string, *node] {
	return func(yield func(string, *node) bool) {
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
				n := newText(at, "")
				n.text, rest = r.dotEnvValue(name, text[end+1:], at)
				more = yield(name, n)
			default:
				more = yield(name, &node{Place: at})
			}
			at.Line += strings.Count(text[:len(text)-len(rest)], "\n")
			text = rest
		}
	}
}

// dotEnvValue returns the value with which s begins, and the following lines. A value in quotes may have several lines.
func (r *reader) dotEnvValue(name, s string, at Place) (value, rest string) {
	quoted := strings.TrimLeft(s, " \t"+noBreakSpace)
	if quoted == "" || quoted[0] != '"' && quoted[0] != '\'' {
		value, rest, _ = strings.Cut(s, "\n")
		return r.withoutComment(name, value, at), rest
	}
	if indent := s[:len(s)-len(quoted)]; strings.Contains(indent, noBreakSpace) && !r.Compose {
		r.warn(at, "%s loses its quotes, as in Compose, and earlier releases kept them: remove the no-break space",
			name)
	}
	quote, end := quoted[0], 1
	for ; end < len(quoted) && quoted[end] != quote; end++ {
		if quoted[end] == '\\' {
			end++
		}
	}
	if end >= len(quoted) {
		r.refuse(at, "a quote is not closed")
		return "", ""
	}
	after, rest, _ := strings.Cut(quoted[end+1:], "\n")
	after = strings.TrimSpace(after)
	if after != "" && after[0] != '#' {
		r.refuse(at, "the value continues after its closing quote")
	}
	value = quoted[1:end]
	switch {
	case quote == '\'':
		return strings.ReplaceAll(strings.ReplaceAll(value, `\'`, `'`), "$", "$$"), rest
	case r.Compose:
		value = composeEscapes.Replace(value)
	case composeEscapes.Replace(value) != value:
		r.warn(at, "a backslash is part of the value of %s: --compose reads it as an escape", name)
	}
	return escapes.Replace(value), rest
}

// withoutComment returns an unquoted value. In Compose, a comment only begins after a value and a space.
func (r *reader) withoutComment(name, line string, at Place) string {
	inCompose, _, _ := strings.Cut(strings.TrimSpace(line), " #")
	inCompose = strings.TrimSpace(inCompose)
	if r.Compose {
		return inCompose
	}
	value, _, _ := strings.Cut(line, "\t#")
	value, _, _ = strings.Cut(value, " #")
	value = strings.TrimSpace(value)
	if value != inCompose {
		r.warn(at, "the # after %s begins a comment: --compose reads it as part of the value", name)
	}
	return value
}
