// Package plan records the changes of a pass over the kernel or, with Dry, the changes that it would make. They have
// the syntax of ip, bridge and nft. The plan is in the context, so that applying and showing differences use the same
// code.
package plan

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

// Plan collects changes. A nil Plan ignores them. It is safe for concurrent use.
type Plan struct {
	dry, thorough bool

	mu       sync.Mutex
	lines    []string
	expected bool
	blames   bool
}

// WrongCacheMessage is the log message for a cache that differed from a full computation. Tests of clusters fail on it.
const WrongCacheMessage = "a cache was wrong: please report this bug"

type key struct{}

// Follow returns a context with a plan that records changes.
func Follow(ctx context.Context) (context.Context, *Plan) { return with(ctx, &Plan{}) }

// Thorough is like Follow, for a pass that verifies the caches.
func Thorough(ctx context.Context) (context.Context, *Plan) { return with(ctx, &Plan{thorough: true}) }

// Dry returns a context with a plan that records changes and prevents them. It is thorough.
func Dry(ctx context.Context) (context.Context, *Plan) {
	return with(ctx, &Plan{dry: true, thorough: true})
}

func with(ctx context.Context, p *Plan) (context.Context, *Plan) {
	return context.WithValue(ctx, key{}, p), p
}

// From returns the plan of a context, or nil.
func From(ctx context.Context) *Plan {
	p, _ := ctx.Value(key{}).(*Plan)
	return p
}

// IsDry reports whether changes must not be made.
func (p *Plan) IsDry() bool { return p != nil && p.dry }

// IsThorough reports whether the pass must build and compare whole objects, whatever its caches say.
func (p *Plan) IsThorough() bool { return p != nil && p.thorough }

// BlameCache records that a thorough pass has found a difference for which no other program can be the cause.
func (p *Plan) BlameCache() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.blames = true
}

// BlamesCache reports whether BlameCache was called.
func (p *Plan) BlamesCache() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.blames
}

// Missing returns the lines for objects that are missing or different.
func Missing(objects []string) (lines []string) {
	for _, o := range objects {
		lines = append(lines, "+ "+o)
	}
	return lines
}

// Add records that a missing or different object is added or changed.
func (p *Plan) Add(format string, args ...any) { p.note("+ ", format, args) }

// Remove records that an unexpected object is removed.
func (p *Plan) Remove(format string, args ...any) { p.note("- ", format, args) }

func (p *Plan) note(sign, format string, args []any) {
	if p == nil {
		return
	}
	line := sign + fmt.Sprintf(format, args...)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lines = append(p.lines, line)
}

// Lines returns the changes in their order without duplicates: "+ route …" for a missing object, "- route …" for an
// unexpected one.
func (p *Plan) Lines() []string {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	seen := make(map[string]bool, len(p.lines))
	return slices.DeleteFunc(slices.Clone(p.lines), func(l string) bool {
		was := seen[l]
		seen[l] = true
		return was
	})
}

// ExpectChanges records that the pass has found a new input, such as another address of the host.
func (p *Plan) ExpectChanges() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expected = true
}

// Unexpected returns Lines, or nothing after ExpectChanges.
func (p *Plan) Unexpected() []string {
	if p == nil {
		return nil
	}
	lines := p.Lines()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.expected {
		return nil
	}
	return lines
}
