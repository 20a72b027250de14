package project

import (
	"slices"
	"strings"
	"testing"
)

func lineOf(text string) Line {
	verb, args, _ := strings.Cut(text, " ")
	return Line{Verb: verb, Args: strings.Fields(args)}
}

func TestLine(t *testing.T) {
	for _, c := range []struct{ line, services, onNode string }{
		{"up -d --build web db", "web db", "up --no-build -d web db"},
		{"up -dt 5 --scale web=2 --pull always web", "web", "up --no-build -dt 5 --scale web=2 --pull always web"},
		{"up -w --build=true web", "web", "up -w web"},
		{"run --build -ite A=b web make --build", "web", "run -ite A=b web make --build"},
		{"run --volumes a:/b web", "web", "run --volumes a:/b web"},
		{"run --entrypoint --build web", "web", "run --entrypoint --build web"},
	} {
		_, services := lineOf(c.line).parse()
		onNode := lineOf(c.line).withoutBuild().words()
		if strings.Join(services, " ") != c.services || strings.Join(onNode, " ") != c.onNode {
			t.Errorf("%s: names %q, and becomes %q", c.line, services, onNode)
		}
	}
}

// The line for the node names the same services, and asks for no build.
func FuzzLine(f *testing.F) {
	f.Add("up -dt 5 --build web")
	f.Add("run --build -e A web --build")
	f.Fuzz(func(t *testing.T, text string) {
		onNode := lineOf(text).withoutBuild()
		_, want := lineOf(text).parse()
		if _, got := onNode.parse(); !slices.Equal(got, want) || onNode.has("--build") {
			t.Errorf("it becomes %q", onNode.words())
		}
	})
}
