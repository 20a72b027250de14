package parse

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/swarmnet/swarmnet/internal/util/textfile"
)

// LinesFile reads the lines of an --env-file or --label-file. Like docker, it skips empty lines and comments that
// begin with #, and removes leading spaces. It refuses a value in quotes, which docker keeps and a shell removes.
func LinesFile(flag, name string) ([]string, error) {
	text, err := textfile.Read(name)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", flag, err)
	}
	lines, err := Lines(flag, text)
	for _, line := range lines {
		if key, value, _ := strings.Cut(line, "="); inQuotes(strings.TrimSpace(value)) {
			return nil, fmt.Errorf("--%s %s: the quotes would be part of the value of %q: "+
				"remove them, or pass it with --%s", flag, name, key, strings.TrimSuffix(flag, "-file"))
		}
	}
	return lines, err
}

func inQuotes(s string) bool {
	return len(s) > 1 && (s[0] == '"' || s[0] == '\'') && s[len(s)-1] == s[0]
}

// Lines parses the text of such a file. An error does not show the value, because it may be a password.
func Lines(flag, text string) ([]string, error) {
	var out []string
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimLeftFunc(line, unicode.IsSpace)
		key, _, _ := strings.Cut(line, "=")
		switch {
		case line == "" || line[0] == '#':
			continue
		case key == "" || strings.ContainsFunc(key, unicode.IsSpace):
			return nil, fmt.Errorf("--%s: line %d: the key may not be empty or hold a space", flag, i+1)
		}
		out = append(out, line)
	}
	return out, nil
}
