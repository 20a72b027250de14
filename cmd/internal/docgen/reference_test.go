package main

import (
	"flag"
	"os"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write the command reference again")

func TestCommandReferenceIsCurrent(t *testing.T) {
	const file = "../../../docs/reference/commands.md"
	t.Setenv("SWARMNET_HOST", "192.0.2.1:4747") // the page must not depend on the environment
	t.Setenv("SWARMNET_VERIFY", "1h")
	want := reference(commands())
	if *rewrite {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is stale: run go test ./cmd/internal/docgen -rewrite", file)
	}
}

func TestCellEscapesMarkupOutsideCode(t *testing.T) {
	got := cell("<none> or *\nas in `ls * | wc`")
	want := "\\<none> or \\* as in `ls * \\| wc`"
	if got != want {
		t.Errorf("got %s, expected %s", got, want)
	}
}
