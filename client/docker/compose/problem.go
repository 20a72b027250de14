package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

// maxProblems is the number of refusals, and of warnings, after which further ones are dropped.
const maxProblems = 1000

// Place is the origin of a value.
type Place struct {
	File string
	Line int    // 0: the whole file
	Key  string // such as services.web.ports[0]
}

// Problem returns a problem at this place.
func (p Place) Problem(format string, args ...any) Problem {
	return Problem{Place: p, Text: fmt.Sprintf(format, args...)}
}

// Decision returns a decision about this place.
func (p Place) Decision(format string, args ...any) Problem {
	return Problem{Place: p, Text: fmt.Sprintf(format, args...), Decided: true}
}

// Within reports whether a place is another place, or one of its keys.
func (p Place) Within(o Place) bool { return strings.HasPrefix(p.Key+".", o.Key+".") }

func (p Place) child(name string, line int) Place {
	return Place{p.File, line, strings.TrimPrefix(p.Key+"."+name, ".")}
}

func (p Place) item(i, line int) Place { return Place{p.File, line, fmt.Sprintf("%s[%d]", p.Key, i)} }

// Problem is a warning, or a reason to refuse a stack.
type Problem struct {
	Place
	Text string
	// Decided is set if it only reports a decision, and needs no action.
	Decided bool

	unset string // the variable whose absence it reports; each is told only once
}

func (p Problem) Error() string {
	s := p.File
	if p.Line > 0 {
		s += fmt.Sprintf(":%d", p.Line)
	}
	if p.Key != "" {
		s += ": " + p.Key
	}
	return s + ": " + p.Text
}

// Problems are all reasons to refuse a stack.
type Problems []Problem

func (all Problems) Error() string {
	return strings.Join(ordered.Map(all, Problem.Error), "\n")
}

// Err returns the problems in the order of their lines, or nil if there are none.
func (all Problems) Err() error {
	if len(all) == 0 {
		return nil
	}
	return Problems(sorted(all))
}

func sorted(all []Problem) []Problem {
	return slices.SortedStableFunc(slices.Values(all), func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line))
	})
}

// report collects problems. One in an anchor is told once, however many aliases repeat it.
type report struct {
	warnings, refusals Problems
	told               map[Problem]bool
	faults             int  // calls of refuse
	closed             bool // a limit has ended the reading, so further problems would only be its results
}

func (r *report) warn(at Place, format string, args ...any) {
	r.add(&r.warnings, at.Problem(format, args...))
}

func (r *report) decide(at Place, format string, args ...any) {
	r.add(&r.warnings, at.Decision(format, args...))
}

func (r *report) refuse(at Place, format string, args ...any) {
	r.addRefusal(at.Problem(format, args...))
}

func (r *report) addRefusal(p Problem) {
	r.faults++
	r.add(&r.refusals, p)
}

// accept refuses an error, and reports whether there was none.
func (r *report) accept(at Place, err error) bool {
	if err != nil {
		r.refuse(at, "%v", err)
	}
	return err == nil
}

// withhold returns the refusals of a step instead of recording them, unless it has reached a limit.
func (r *report) withhold(step func()) Problems {
	var own report
	own, *r = *r, own
	step()
	own, *r = *r, own
	for _, p := range own.warnings {
		r.add(&r.warnings, p)
	}
	if own.closed {
		r.refusals, r.closed = append(r.refusals, own.refusals...), true
	}
	return own.refusals
}

func (r *report) add(to *Problems, p Problem) {
	same := p
	same.Key = p.Key[strings.LastIndexByte(p.Key, '.')+1:]
	if p.unset != "" {
		same = Problem{unset: p.unset}
	}
	if r.closed || r.told[same] || len(*to) >= maxProblems {
		return
	}
	if r.told == nil {
		r.told = map[Problem]bool{}
	}
	r.told[same], *to = true, append(*to, p)
}

func (r *report) err() error { return r.refusals.Err() }
