package secrets

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
)

// The limits count work instead of time, so that a template gives the same result on an overloaded node.
const (
	maxResult = 4 << 20    // bytes of a result, and of the arguments of a function
	maxTexts  = 64 << 20   // bytes of all texts that the templates of a task make
	maxSteps  = 10_000_000 // of the templates of a task; a step is about one word of an action
	maxDepth  = 10_000     // nested blocks, parentheses and calls of templates
	maxBlocks = 20_000     // in the text of one template
)

const (
	bytesPerStep    = 1024 // that are compared or hashed
	searchesPerStep = 32   // elements of a list that is searched
	// lightShare is the inverse of the share of each limit that templates may use without holding heavy.
	lightShare = 128
)

var (
	errTooLong = fmt.Errorf("it does not end, or its result has more than %d MiB", maxResult>>20)
	errTexts   = fmt.Errorf("it makes too much text: a function may take %d MiB, and all templates of a task "+
		"may make %d MiB", maxResult>>20, maxTexts>>20)
	errTooDeep = fmt.Errorf("it is nested too deeply, or calls itself without end: %d levels are possible", maxDepth)
	errBlocks  = fmt.Errorf("it has too many variables, or more than %d blocks", maxBlocks)
)

// heavy lets one expensive template run at a time, so that the replicas of a service do not multiply its memory. It
// belongs to the process, as that memory does. Ordinary templates never wait for it.
var heavy sync.Mutex

// meter counts the work of the templates of one task. It must be closed.
type meter struct {
	steps, bytes, depth int
	exceeded            error // the first limit that was reached
	holdsHeavy          bool
}

func (m *meter) close() {
	if m.holdsHeavy {
		heavy.Unlock()
	}
}

// require stops the template with err unless ok is set.
func (m *meter) require(ok bool, err error) error {
	if !ok && m.exceeded == nil {
		m.exceeded = err
	}
	return m.exceeded
}

// within stops the template with err if n is above its limit. If n is large, it waits for other expensive templates.
func (m *meter) within(n, limit int, err error) error {
	if m.require(n <= limit, err) == nil && n > limit/lightShare && !m.holdsHeavy {
		heavy.Lock()
		m.holdsHeavy = true
	}
	return m.exceeded
}

func (m *meter) spend(steps, bytes int) error {
	m.steps += steps
	m.bytes += bytes
	if err := m.within(m.steps, maxSteps, errTooLong); err != nil {
		return err
	}
	return m.within(m.bytes, maxTexts, errTexts)
}

var blockStart = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\{\{-?\s*(else\s+)?(if|range|with|block)\b`)
})

// admit counts the work of the parser, which cannot be interrupted. The parser recurses for each nested block, and
// searches all declared variables for each one that is used.
func (m *meter) admit(text string) error {
	blocks := len(blockStart().FindAllStringIndex(text, maxBlocks+1))
	searches := int64(strings.Count(text, ":=")) * int64(strings.Count(text, "$")) / searchesPerStep
	if m.within(blocks, maxBlocks, errBlocks) != nil || m.require(searches <= maxSteps, errBlocks) != nil {
		return m.exceeded
	}
	// The parser has its own limit for parentheses, and a content has one for its size. Both cost memory.
	_ = m.within(min(strings.Count(text, "("), maxBlocks), maxBlocks, nil)
	_ = m.within(len(text), maxResult, errTooLong)
	return m.spend(int(searches)+len(text)/4, 0)
}
