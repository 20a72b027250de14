package simulation

import (
	"reflect"
	"strings"
	"testing"
)

const sampleScript = `seed 7
0 cluster managers=5 loss=0.15
1 create replicas=2 dnsrr=true
2 kill-task node=n2
3 wait
4 isolate node=n1 for=3s
5 create
`

func FuzzParseScript(f *testing.F) {
	for _, text := range []string{sampleScript, "# why\n\n0 cluster", "seed x", "1 create", "0 cluster a", "0 cluster\n1 fly"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := ParseScript(text)
		if err != nil {
			return
		}
		if again, err := ParseScript(s.String()); err != nil || !reflect.DeepEqual(again, s) {
			t.Errorf("%q reads as %q, and that as %q: %v", text, s, again, err)
		}
	})
}

func TestShrinkKeepsOnlyWhatTheSameFailureNeeds(t *testing.T) {
	run := func(s Script) Result {
		has := func(text string) bool { return strings.Contains(s.String(), text) }
		switch {
		case !has("replicas=2"):
			return Result{Script: s, Failures: []string{"1s: another thing is wrong"}}
		case has("isolate node=n1"):
			return Result{Script: s, Failures: []string{"9s: web.1 runs twice"}}
		}
		return Result{Script: s}
	}
	const want = "seed 7\n0 cluster\n1 create replicas=2\n4 isolate node=n1\n"
	if got := Shrink(run(must(ParseScript(sampleScript))), run).Script.String(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
