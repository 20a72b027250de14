package manual

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

func TestRead(t *testing.T) {
	page := filepath.Join(t.TempDir(), "p.md")
	if err := os.WriteFile(page, []byte("# A\n```sh n1 n2\nls\n```\ntext\n```\nx\n```\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	blocks, text, err := Read(page)
	want := []Block{{3, "sh n1 n2", "ls\n"}, {7, "", "x\n"}}
	if err != nil || !reflect.DeepEqual(blocks, want) || text != "# A\n\n\n\ntext\n\n\n\n" {
		t.Errorf("%+v, %q, %v", blocks, text, err)
	}
	if n := blocks[0].Nodes(); !reflect.DeepEqual(n, []string{"n1", "n2"}) || blocks[1].Nodes() != nil {
		t.Errorf("nodes %v, %v", n, blocks[1].Nodes())
	}
}

func TestCommands(t *testing.T) {
	got := Commands("a 'b c' \"d\\\" e\" # f\n" + "g \\\n  h >/dev/null 2>&1 && i; (j) | k\n" + "rm $(ls -a | tail) \"$(m)\"n\n")
	want := [][]string{{"a", "b c", `d" e`}, {"g", "h"}, {"i"}, {"j"}, {"k"}, {"ls", "-a"}, {"tail"}, {"m"}, {"rm", "X", "Xn"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
