package simulation

import (
	"regexp"
	"slices"
)

// varying matches the parts of a failure that differ between runs with the same cause.
var varying = regexp.MustCompile(`\S*[\d.]\S*|\[.*\]|: .*`)

// Kind returns the first failure without its time, numbers and details, or "".
func (r Result) Kind() string {
	if len(r.Failures) == 0 {
		return ""
	}
	return varying.ReplaceAllString(afterTime.ReplaceAllString(r.Failures[0], ""), "_")
}

var afterTime = regexp.MustCompile(`^\S+: |(?s)\n.*`)

// Shrink leaves out steps and arguments of a failed run for as long as it fails in the same way.
func Shrink(failed Result, replay func(Script) Result) Result {
	try := func(steps []Step) bool {
		r := replay(Script{Seed: failed.Script.Seed, Steps: steps})
		same := r.Kind() == failed.Kind()
		if same {
			failed = r
		}
		return same
	}
	for size := len(failed.Script.Steps) / 2; size > 0; size /= 2 {
		for end := len(failed.Script.Steps); end > 1; end = min(end-size, len(failed.Script.Steps)) {
			try(slices.Delete(slices.Clone(failed.Script.Steps), max(1, end-size), end))
		}
	}
	for i := 0; i < len(failed.Script.Steps); i++ {
		for _, arg := range failed.Script.Steps[i].Args {
			steps := slices.Clone(failed.Script.Steps)
			if i < len(steps) {
				steps[i].Args = filter(steps[i].Args, func(a Arg) bool { return a != arg })
				try(steps)
			}
		}
	}
	return failed
}
