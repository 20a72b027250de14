package manual

import (
	"strconv"
	"strings"
)

// Commands returns the words of each simple command in a shell script. Commands in $(…) come first. It handles
// comments, quotes, pipes, lists, redirections and $(…), and replaces a $(…) within a word by "X". It expands nothing
// else.
func Commands(script string) [][]string {
	p := &parser{s: script}
	p.script(0)
	return p.out
}

type parser struct {
	s   string
	i   int
	out [][]string
}

// script reads commands up to the end of the script, or up to the byte end unless that is 0.
func (p *parser) script(end byte) {
	var words []string
	for p.i < len(p.s) {
		c := p.s[p.i]
		switch {
		case end != 0 && c == end:
			p.i++
			p.add(words)
			return
		case c == ' ' || c == '\t':
			p.i++
		case c == '#':
			p.i += len(before(p.s[p.i:], "\n"))
		case strings.IndexByte("\n;&|(){}", c) >= 0:
			p.i++
			p.add(words)
			words = nil
		case c == '<' || c == '>':
			p.i += len(p.s[p.i:]) - len(strings.TrimLeft(p.s[p.i:], "<>& "))
			p.word()
		case strings.HasPrefix(p.s[p.i:], "\\\n"):
			p.i += 2
		default:
			w := p.word()
			if _, err := strconv.Atoi(w); err == nil && strings.IndexByte("<>", p.at()) >= 0 {
				continue // the number of a redirected file
			}
			words = append(words, w)
		}
	}
	p.add(words)
}

// at returns the next byte, or 0 at the end.
func (p *parser) at() byte {
	if p.i < len(p.s) {
		return p.s[p.i]
	}
	return 0
}

func (p *parser) add(words []string) {
	if len(words) > 0 {
		p.out = append(p.out, words)
	}
}

// word reads one word and removes its quotes.
func (p *parser) word() string {
	var b strings.Builder
	quote := byte(0)
	for ; p.i < len(p.s); p.i++ {
		c := p.s[p.i]
		switch {
		case quote != 0 && c == quote:
			quote = 0
		case quote == '\'':
			b.WriteByte(c)
		case strings.HasPrefix(p.s[p.i:], "$("):
			p.i += 2
			p.script(')')
			p.i--
			b.WriteByte('X')
		case c == '\\' && p.i+1 < len(p.s):
			p.i++
			b.WriteByte(p.s[p.i])
		case quote == 0 && (c == '\'' || c == '"'):
			quote = c
		case quote == 0 && strings.IndexByte(" \t\n;&|()<>", c) >= 0:
			return b.String()
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}

func before(s, sep string) string {
	head, _, _ := strings.Cut(s, sep)
	return head
}
