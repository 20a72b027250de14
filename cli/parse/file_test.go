package parse

import (
	"os"
	"strings"
	"testing"
)

func TestLinesFile(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct{ saved, want, warning string }{
		{"\ufeff# a comment\n\nA=1\r\n \tB=two words \nKEY\n", "A=1|B=two words |KEY", ""},
		{"A=1\rB=2\r", "A=1|B=2", ""},
		{"\xff\xfeA\x00=\x001\x00\r\x00\n\x00", "A=1", ""},
		{"A='\nB=\"x\"\nC='y'", `A='|B="x"|C='y'`,
			"Warning: --env-file f: the quotes are part of the value of \"B\", as with Docker\n"},
		{"export A=secret", `--env-file: line 1, "export A": the key may not be empty or hold a space`, ""},
		{"\n=x", `--env-file: line 2, "": the key may not be empty or hold a space`, ""},
		{"A\xff", "--env-file: read f: line 1 is no UTF-8 text: save the file as UTF-8", ""},
	} {
		if err := os.WriteFile("f", []byte(c.saved), 0o600); err != nil {
			t.Fatal(err)
		}
		var warning strings.Builder
		lines, err := LinesFile("env-file", "f", &warning)
		got := strings.Join(lines, "|")
		if err != nil {
			got = err.Error()
		}
		if got != c.want || warning.String() != c.warning {
			t.Errorf("%q: %q with the warning %q, want %q with %q", c.saved, got, &warning, c.want, c.warning)
		}
	}
}
