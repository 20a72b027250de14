// Package manual reads the code blocks of README.md and docs/, for the tests of the commands in them.
package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Pages returns the paths of the user documentation: README.md and docs/. root is the directory of the module.
func Pages(root string) ([]string, error) {
	pages, err := filepath.Glob(filepath.Join(root, "docs", "*", "*.md"))
	if err != nil {
		return nil, err
	}
	return append([]string{filepath.Join(root, "README.md"), filepath.Join(root, "docs", "README.md")}, pages...), nil
}

// Block is a fenced code block.
type Block struct {
	Line int    // number of its first line in the page
	Info string // text after the opening fence, like "sh n1"
	Text string
}

// Nodes returns the nodes of a lab on which the block runs: those that follow "sh" in its info text.
func (b Block) Nodes() []string {
	if f := strings.Fields(b.Info); len(f) > 1 && f[0] == "sh" {
		return f[1:]
	}
	return nil
}

// File returns the name under which the reader saves the block: NAME if its info text has "file=NAME".
func (b Block) File() string {
	_, name, _ := strings.Cut(b.Info, " file=")
	return name
}

// Session is a block marked "console NODE". It shows commands that are typed on that node of a lab, with their output.
type Session struct {
	Node  string
	Fails bool // the info text ends with "fails", so each command must fail
	Steps []Step
}

// Session returns the block as a session, or false if it is none.
func (b Block) Session() (Session, bool) {
	words := strings.Fields(b.Info)
	if len(words) < 2 || words[0] != "console" {
		return Session{}, false
	}
	return Session{Node: words[1], Fails: slices.Contains(words[2:], "fails"), Steps: Steps(b.Text)}, true
}

// Step is a command, and the output that a page shows for it.
type Step struct{ Command, Shown string }

// Steps returns the steps of a text in which each command follows the prompt "$ ". A backslash at the end of a line
// continues the command.
func Steps(text string) (steps []Step) {
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if command, prompted := strings.CutPrefix(line, "$ "); prompted {
			steps = append(steps, Step{Command: command})
			continue
		}
		if len(steps) == 0 {
			continue
		}
		last := &steps[len(steps)-1]
		if strings.HasSuffix(last.Command, `\`) {
			last.Command += "\n" + line
		} else {
			last.Shown += line + "\n"
		}
	}
	return steps
}

// Read returns the code blocks and the text of a page. In the text, the lines of blocks are empty, so that line
// numbers stay correct.
func Read(page string) (blocks []Block, text string, err error) {
	b, err := os.ReadFile(page)
	if err != nil {
		return nil, "", err
	}
	lines := strings.Split(string(b), "\n")
	for i := 0; i < len(lines); i++ {
		info, fenced := strings.CutPrefix(lines[i], "```")
		if !fenced {
			continue
		}
		end := slices.Index(lines[i+1:], "```")
		if end < 0 {
			return nil, "", fmt.Errorf("%s:%d: the code block has no end", page, i+1)
		}
		end += i + 1
		blocks = append(blocks, Block{Line: i + 2, Info: info, Text: strings.Join(lines[i+1:end], "\n") + "\n"})
		for ; i <= end; i++ {
			lines[i] = ""
		}
		i--
	}
	return blocks, strings.Join(lines, "\n"), nil
}
