package parse

import (
	"os"
	"strings"
	"testing"
)

func TestLinesFile(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct{ saved, want string }{
		{"\ufeff# a comment\n\nA=1\r\n \tB=two words \nKEY\n", "A=1|B=two words |KEY"},
		{"A=1\rB=2\r", "A=1|B=2"},
		{"\xff\xfeA\x00=\x001\x00\r\x00\n\x00", "A=1"},
		{"A='\nB=\"x\" \"y", `A='|B="x" "y`},
		{"A=1\nB='x'", `--env-file f: the quotes would be part of the value of "B": remove them, or pass it with --env`},
		{"export A=secret", `--env-file: line 1: the key may not be empty or hold a space`},
		{"\n=x", `--env-file: line 2: the key may not be empty or hold a space`},
		{"A\xff", "--env-file: read f: line 1 is no UTF-8 text: save the file as UTF-8"},
	} {
		if err := os.WriteFile("f", []byte(c.saved), 0o600); err != nil {
			t.Fatal(err)
		}
		lines, err := LinesFile("env-file", "f")
		got := strings.Join(lines, "|")
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%q: %q, want %q", c.saved, got, c.want)
		}
	}
}
