// Package yamlfile parses the YAML files that people write: stack files and daemon.yaml.
package yamlfile

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Error is a fault in a file.
type Error struct {
	Line int // from 1; 0 if it is unknown
	Why  string
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return e.Why
	}
	return fmt.Sprintf("line %d: %s", e.Line, e.Why)
}

// Parse returns the top node of the only document in a text, or nil if there is none. Empty documents do not count.
// The text must have line feeds as line ends, as textfile returns it.
func Parse(text string) (*yaml.Node, *Error) {
	var top *yaml.Node
	for documents := yaml.NewDecoder(strings.NewReader(text)); ; {
		var document yaml.Node
		switch err := documents.Decode(&document); {
		case errors.Is(err, io.EOF):
			return top, nil
		case err != nil:
			return nil, Explain(text, err)
		case len(document.Content) == 0 || document.Content[0].Kind == yaml.ScalarNode && document.Content[0].Tag == "!!null":
		case top != nil:
			return nil, &Error{document.Line, "a second document begins: remove the ---, or give it a file of its own"}
		default:
			top = document.Content[0]
		}
	}
}

// Explain turns the library's error about a text into one line. If there are several errors, it takes the first.
func Explain(text string, err error) *Error {
	fault, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return notYAML(0, err.Error())
	}
	// The parser notices an odd character in its line or in the next, and does not name it.
	lines := strings.Split(text, "\n")
	for i := max(0, fault.Mark.Line-2); i < min(len(lines), fault.Mark.Line); i++ {
		if cause := oddity(lines[i]); cause != "" {
			return notYAML(i+1, cause)
		}
	}
	why := fault.Message
	if began := fault.ContextMark.Line; fault.ContextMsg != "" && began != fault.Mark.Line {
		why += fmt.Sprintf(", %s that begins in line %d", fault.ContextMsg, began)
	}
	return notYAML(fault.Mark.Line, why)
}

func notYAML(line int, why string) *Error {
	return &Error{line, "this is not YAML: " + strings.Join(strings.Fields(why), " ")}
}

// oddity describes what an editor or a copy from a web page has left in a line, or returns "".
func oddity(line string) string {
	switch {
	case strings.HasPrefix(strings.TrimLeft(line, " "), "\t"):
		return "the line is indented by a tab: use spaces"
	case strings.Contains(line, "\u00a0"):
		return "the line has a no-break space: use plain ones"
	case strings.HasPrefix(line, "```"):
		return "remove the fences of Markdown"
	}
	return ""
}
