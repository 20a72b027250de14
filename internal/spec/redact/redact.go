// Package redact takes the parts of a spec that may be secret out of the errors that quote them.
package redact

import (
	"strconv"
	"strings"
	"unicode"

	"github.com/swarmnet/swarmnet/model"
)

// omitted stands for the part of a text that is left out.
const omitted = "…"

// Status applies Error to the status of a task, which every reader of the dashboard sees.
func Status(st model.TaskStatus, t model.TaskSpec) model.TaskStatus {
	st.Message, st.Err = Error(st.Message, t), Error(st.Err, t)
	st.Cause.Subject = Error(st.Cause.Subject, t)
	return st
}

// Error returns a text with only the first word of a task's programs, and without the query of its health check.
// The errors of runtimes and of the kernel quote these.
func Error(text string, t model.TaskSpec) string {
	commands := [][]string{t.Command}
	if c := t.Container; c != nil {
		commands = append(commands, c.Entrypoint, c.Args)
	}
	if h := t.Health; h != nil {
		commands = append(commands, h.Command)
		text = shorten(text, h.HTTPPath, Query(h.HTTPPath))
	}
	for _, command := range commands {
		if len(command) > 0 {
			text = shorten(text, command[0], Program(command[0]))
		}
	}
	return text
}

// Query returns the path of an HTTP request without its query and parameters.
func Query(target string) string {
	return cutAt(target, strings.IndexAny(target, "?;"))
}

// Program returns a program up to the first character that is unusual in a path. The rest is probably the arguments
// of a command that was quoted as one word, the value of a variable, or a URL.
func Program(program string) string {
	endsPath := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("/._-+~", r)
	}
	return cutAt(program, strings.IndexFunc(program, endsPath))
}

// cutAt replaces what follows the character at an index, which is negative if there is none.
func cutAt(text string, at int) string {
	for i := range text {
		if at >= 0 && i > at {
			return text[:i] + omitted
		}
	}
	return text
}

// shorten replaces whole by shown in a text. There it may be quoted once or twice, and may lack its end.
func shorten(text, whole, shown string) string {
	if whole == shown {
		return text
	}
	const telling = 8 // bytes beyond the shown ones that are not there by chance
	forms := []string{whole, escape(whole), escape(escape(whole))}
	var out strings.Builder
	for text != "" {
		longest := 0
		for _, form := range forms {
			if n := commonPrefix(text, form); n == len(form) || n >= len(shown)+telling {
				longest = max(longest, n)
			}
		}
		if longest > 0 {
			out.WriteString(escape(shown))
		} else {
			out.WriteByte(text[0])
		}
		text = text[max(longest, 1):]
	}
	return out.String()
}

func commonPrefix(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

func escape(s string) string {
	quoted := strconv.Quote(s)
	return quoted[1 : len(quoted)-1]
}
