package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// slow is the duration in seconds from which a test that passed is named.
const slow = 20

// event is a line of `go test -json`; see `go doc test2json`.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

type test struct{ pkg, name string }

func (t test) top() test {
	name, _, _ := strings.Cut(t.name, "/")
	return test{t.pkg, name}
}

type options struct {
	strict bool
	extra  io.Writer // if not nil, it gets the tests that lack a program, or are heavy
	tally  io.Writer // if not nil, it gets the counts for printTotal, and they are not printed
}

type report struct {
	out    io.Writer
	output map[test][]string // of the tests and packages that have not ended
	tally
	unlisted []string
	extra    map[test]bool // skipped as heavy or for a missing program; nil if no target runs them
}

// run writes the report to out.
func run(in io.Reader, out io.Writer, o options) error {
	r := report{out: out, output: map[test][]string{}, tally: tally{Reasons: map[string]int{}}}
	if o.extra != nil {
		r.extra = map[test]bool{}
	}
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 64<<20)
	for lines.Scan() {
		var e event
		if json.Unmarshal(lines.Bytes(), &e) == nil && e.Action != "" {
			r.event(e)
		} else {
			r.text(lines.Text())
		}
	}
	for _, skip := range r.unlisted {
		fmt.Fprintln(out, "skipped:", skip)
	}
	for t := range r.extra {
		if _, err := fmt.Fprintln(o.extra, t.pkg, t.name); err != nil {
			return err
		}
	}
	if o.tally == nil {
		r.print(out)
	} else if err := json.NewEncoder(o.tally).Encode(r.tally); err != nil {
		return err
	}
	switch {
	case lines.Err() != nil:
		return lines.Err()
	case r.Failed > 0:
		return errors.New("tests failed")
	case r.Passed+r.Skipped == 0:
		return errors.New("no test ran")
	case o.strict && len(r.unlisted) > 0:
		return errors.New("make the skipped tests run, or list them in internal/testing/report/skips.go")
	}
	return nil
}

func (r *report) event(e event) {
	t := test{e.Package, e.Test}
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "run":
		r.output[t] = nil // it is named if it never ends, also without output
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			r.output[t] = append(r.output[t], e.Output)
		}
	case "pass", "fail", "skip":
		output := r.output[t]
		delete(r.output, t)
		if e.Test == "" {
			r.packageEnded(e, output)
		} else {
			r.testEnded(e, strings.Join(output, ""))
		}
	}
}

func (r *report) testEnded(e event, output string) {
	switch e.Action {
	case "pass":
		r.Passed++
		if e.Elapsed >= slow && !strings.Contains(e.Test, "/") {
			fmt.Fprintf(r.out, "%5.0f s %s\n", e.Elapsed, e.Test)
		}
	case "fail":
		r.Failed++
		if !strings.Contains(output, "--- FAIL") { // its process was killed
			fmt.Fprintf(r.out, "--- NOT ENDED: %s\n", e.Test)
		}
		fmt.Fprint(r.out, output, lastWords(output))
	case "skip":
		r.skip(e.Package, e.Test, output)
	}
}

// message matches the first four lines of a message that a file of tests has logged.
var message = regexp.MustCompile(`(?m)^ +\w+_test\.go:\d+: .*\n( {8}.*\n){0,3}`)

// lastWords returns the last messages of a test with long output. A lab's logs follow the cause of a failure, and a
// reader may get only the end.
func lastWords(output string) string {
	const longLines, most = 10, 8
	if strings.Count(output, "\n") < longLines {
		return ""
	}
	all := message.FindAllString(output, -1)
	return strings.Join(all[max(0, len(all)-most):], "")
}

func (r *report) packageEnded(e event, output []string) {
	switch {
	case e.Action == "pass" && len(output) > 0:
		fmt.Fprint(r.out, output[len(output)-1])
	case e.Action == "fail":
		r.Failed++
		// A panic or a timeout leaves tests without an end, and its trace in the output of one of them.
		byName := func(a, b test) int { return strings.Compare(a.name, b.name) }
		for _, t := range slices.SortedFunc(maps.Keys(r.output), byName) {
			if t.pkg == e.Package {
				fmt.Fprintf(r.out, "--- NOT ENDED: %s\n%s", t.name, strings.Join(r.output[t], ""))
			}
		}
		fmt.Fprint(r.out, strings.Join(output, ""))
	}
}

// text handles a line of `go test -v`, which is how the virtual machine reports.
func (r *report) text(line string) {
	fmt.Fprintln(r.out, line)
	if words := strings.Fields(line); len(words) >= 3 && words[0] == "---" {
		switch words[1] {
		case "PASS:":
			r.Passed++
		case "FAIL:":
			r.Failed++
		case "SKIP:":
			r.skip("", words[2], "")
		}
	}
}

func (r *report) skip(pkg, name, output string) {
	r.Skipped++
	isExtra := strings.Contains(output, testenv.NeedsMessage) || strings.Contains(output, testenv.HeavyMessage)
	if r.extra != nil && isExtra {
		r.extra[test{pkg, name}.top()] = true
		r.Reasons["they need more programs or CPU time; make test-extra runs them"]++
	} else if reason, listed := listedReason(name, output); listed {
		r.Reasons[reason]++
	} else {
		message, _, _ := strings.Cut(output, "--- SKIP")
		r.unlisted = append(r.unlisted, name+" "+strings.TrimSpace(message))
	}
}
