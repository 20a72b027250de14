package main

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
)

// passes is the record of the top-level tests that the next attempt may leave out. Its file has a line PACKAGE TEST for
// each, and is always current, because a run may be interrupted. .ci/pick reads it.
type passes struct {
	file    string // "" keeps no record
	earlier []string
	sound   map[test]bool // false if the test or one of its subtests must be repeated
	err     error
}

func readPasses(file string) (*passes, error) {
	p := &passes{file: file, sound: map[test]bool{}}
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	p.earlier = slices.Collect(strings.Lines(string(text)))
	return p, err
}

func (p *passes) pass(t test) {
	if _, decided := p.sound[t]; !decided && t == t.top() {
		p.sound[t] = true
		p.save()
	}
}

func (p *passes) repeat(t test) {
	p.sound[t.top()] = false
	p.save()
}

// repeatPackage is for a failure that belongs to no test, such as a panic: any of them may have caused it.
func (p *passes) repeatPackage(pkg string) {
	maps.DeleteFunc(p.sound, func(t test, _ bool) bool { return t.pkg == pkg })
	p.save()
}

func (p *passes) save() {
	if p.file == "" || p.err != nil {
		return
	}
	lines := slices.Clone(p.earlier)
	for t, sound := range p.sound {
		if sound {
			lines = append(lines, t.pkg+" "+t.name+"\n")
		}
	}
	slices.Sort(lines)
	p.err = os.WriteFile(p.file, []byte(strings.Join(lines, "")), 0o644)
}
