package writers

import (
	"regexp"
	"slices"
	"strings"
	"sync"
)

var (
	// shellToken matches a comment, a word with its quotes and substitutions, or the end of a command.
	shellToken = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`#.*|(?:"(?:\\.|[^"\\])*"|'[^']*'|\$\([^)]*\)|\\.|[^\s;&|"'])+|[;&|\n]`)
	})
	assignment = regexp.MustCompile(`^\w+=`)
	reference  = regexp.MustCompile(`\$\w+|\$\{[^}]*\}`)
	unquote    = strings.NewReplacer(`"`, "", `'`, "")
)

// commands splits a shell script into the words of its simple commands. It knows no control flow.
func commands(script string) (out [][]string) {
	var words []string
	for _, token := range shellToken().FindAllString(strings.ReplaceAll(script, "\\\n", " "), -1) {
		switch token[0] {
		case '#':
		case ';', '&', '|', '\n':
			out = append(out, words)
			words = nil
		default:
			words = append(words, unquote.Replace(token))
		}
	}
	return append(out, words)
}

func onlyAssigns(words []string) bool {
	return !slices.ContainsFunc(words, func(w string) bool { return w != "export" && !assignment.MatchString(w) })
}
