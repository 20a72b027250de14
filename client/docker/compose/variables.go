package compose

import (
	"cmp"
	"regexp"
	"strings"
)

// variable is an entry of .env. Its faults only count if it is used, because other programs read that file, too.
type variable struct {
	value  string
	faults Problems
}

// lookup returns a variable of the environment, or else of .env.
func (r *reader) lookup(name string) (string, bool) {
	if v, ok := r.Env(name); ok {
		return v, true
	}
	v, ok := r.vars[name]
	for _, p := range v.faults {
		r.refuseIfActive(p)
	}
	return v.value, ok
}

// refuseAmbiguous refuses a value that Docker's stacks and Compose read differently, unless --compose has chosen.
func (r *reader) refuseAmbiguous(at Place, what, fix string) {
	if !r.Compose {
		r.refuseIfActive(at.Problem("Swarm and Compose read %s differently: %s, or pass --compose", what, fix))
	}
}

// operatorSyntax matches the start of a default or a message. Docker's stacks also take one after $NAME.
var operatorSyntax = regexp.MustCompile(`^:?[-?]`)

// interpolate replaces $NAME and ${NAME…} in a text. $$ is a dollar sign, and so is a $ that no name follows.
func (r *reader) interpolate(text string, at Place) (string, bool) {
	var out strings.Builder
	r.gaps = nil
	for {
		before, rest, found := strings.Cut(text, "$")
		out.WriteString(before)
		if !found {
			return out.String(), true
		}
		value, ok := "$", true
		switch name := nameAt(rest); {
		case strings.HasPrefix(rest, "{"):
			if value, text, ok = r.braced(rest[1:], at, true, 0); !ok {
				return "", false
			}
		case name != "":
			value, text = r.variable(name, at), rest[len(name):]
			if operator := operatorSyntax.FindString(text); operator != "" {
				r.refuseAmbiguous(at, "$"+name+operator, "write ${"+name+"}")
			}
		default:
			text = strings.TrimPrefix(rest, "$")
		}
		if !r.spend(at, 0, len(value)) {
			return "", false
		}
		if value == "" {
			use := strings.Trim(rest[:len(rest)-len(text)], "{}")
			name := nameAt(use)
			hasDefault := use != name && !strings.HasPrefix(use, name+"?")
			r.gaps = append(r.gaps, gap{offset: out.Len(), name: name, meant: hasDefault})
		}
		out.WriteString(value)
	}
}

// nameAt returns the name of a variable with which s begins, or "".
func nameAt(s string) string {
	for i, c := range s {
		if c != '_' && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9' || i == 0) {
			return s[:i]
		}
	}
	return s
}

// variable returns the value of a variable that has no default.
func (r *reader) variable(name string, at Place) string {
	v, set := r.scope(name)
	switch {
	case !set:
		r.refuseUnset(name, at.Problem("the variable %s is not set: set it, if only to nothing with `%[1]s=`, "+
			"or write ${%[1]s:-}, or $$ for a dollar sign", name))
	case v == "" && r.restricting:
		r.refuseIfActive(at.Problem("the variable %s is empty, which could open the service to all: "+
			"give it a value, or write ${%[1]s:-} if you mean that", name))
	}
	return v
}

func (r *reader) refuseUnset(name string, p Problem) {
	r.unsetUses++
	p.unset = name
	r.refuseIfActive(p)
}

// braced evaluates the text after "${", and returns the rest after its "}". If the value is not used, unset variables
// are no fault.
func (r *reader) braced(s string, at Place, used bool, depth int) (value, rest string, ok bool) {
	name := nameAt(s)
	set := false
	if used {
		value, set = r.scope(name)
	}
	rest, colon := strings.CutPrefix(s[len(name):], ":")
	switch {
	case depth > maxNesting:
		r.refuse(at, "variables are nested more than %d deep", maxNesting)
		return "", "", false
	case name != "" && !colon && strings.HasPrefix(rest, "}"):
		if used {
			r.variable(name, at)
		}
		return value, rest[1:], true
	case name == "" || strings.IndexAny(rest, "-+?") != 0:
		r.refuse(at, "${%s is not ${NAME} or ${NAME:-DEFAULT}: write $$ for a dollar sign", name)
		return "", "", false
	}
	operator, present := rest[0], set && (value != "" || !colon)
	takesWord := present == (operator == '+')
	word, rest, ok := r.word(name, rest[1:], at, used && takesWord, depth)
	switch {
	case ok && used && operator == '?' && !present:
		fix := cmp.Or(word, "set it, or write it into .env")
		r.refuseUnset(name, at.Problem("the variable %s is needed: %s", name, fix))
		return "", rest, true
	case takesWord:
		return word, rest, ok
	}
	return value, rest, ok
}

// word returns the text up to the "}" that closes the variable owner, and the rest after it. It may have pairs of
// braces.
func (r *reader) word(owner, s string, at Place, used bool, depth int) (word, rest string, ok bool) {
	var out strings.Builder
	for open, paired := 0, r.bracesPair(s, at); s != ""; s = rest {
		word, rest, ok = s[:1], s[1:], true
		switch {
		case word == "}" && open == 0:
			return out.String(), rest, true
		case word == "}":
			// If only closing braces follow in a default that is used, any of them may close the variable.
			harmless := used && depth == 0 && strings.HasPrefix(rest, "}")
			if !harmless {
				r.refuseAmbiguous(at, "the braces in the default of "+owner, moveDefault)
			}
			open--
		case word == "{" && paired:
			open++
		case strings.HasPrefix(s, "${"):
			word, rest, ok = r.braced(s[2:], at, used, depth+1)
		case word == "$":
			word, rest = r.dollarInWord(owner, rest, at, used)
		}
		if !ok || !r.spend(at, 0, len(word)) {
			return "", "", false
		}
		out.WriteString(word)
	}
	r.refuse(at, "a ${ is not closed by }: write $$ for a dollar sign")
	return "", "", false
}

const moveDefault = "put the default into .env, in single quotes"

// bracesPair reports whether s has a "}" that no "{" has opened.
func (r *reader) bracesPair(s string, at Place) bool {
	open := 0
	for _, c := range s {
		switch {
		case c == '{':
			open++
		case c == '}' && open == 0:
			return true
		case c == '}':
			open--
		}
	}
	r.spend(at, 0, len(s)) // or many such variables would take quadratic time
	return false
}

// dollarInWord evaluates the text after a "$" in a default. Docker's stacks keep a default such as $2y$05$abc as it is.
// Without --compose, no refusal shows the name, which may be a part of a password.
func (r *reader) dollarInWord(owner, s string, at Place, used bool) (value, rest string) {
	name := nameAt(s)
	rest, doubled := strings.CutPrefix(s, "$")
	isSpecial := doubled || name != ""
	addsBraces := doubled && strings.HasPrefix(rest, "{")
	switch {
	case !r.Compose && (used && isSpecial || addsBraces):
		r.refuseAmbiguous(at, "the $ in the default of "+owner, "write ${NAME} for a variable, or "+moveDefault)
	case used && name != "":
		return r.variable(name, at), s[len(name):]
	}
	return "$", rest
}
