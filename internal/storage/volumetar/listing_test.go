package volumetar

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestCompareNamesTheFileThatDiffers(t *testing.T) {
	for want, change := range map[string]func(dir string) error{
		`<nil>`:                             func(string) error { return nil },
		`"./holes" has other content`:       func(dir string) error { return writeAt(dir+"/holes", 5) },
		`"./d/" has another owner, mode`:    func(dir string) error { return os.Chmod(dir+"/d", 0o711) },
		`"./fifo" is not in the copy`:       func(dir string) error { return os.Remove(dir + "/fifo") },
		`"./d/a b" is not in the source`:    func(dir string) error { return writeAt(dir+"/d/a b", 0) },
		`"./\xff\xff" is not in the source`: func(dir string) error { return writeAt(dir+"/\xff\xff", 0) },
		`éé" is not in the copy`: func(dir string) error {
			return os.Remove(dir + "/\xff\n" + strings.Repeat("é", 100))
		},
	} {
		dir, _ := sample(t)
		var listing bytes.Buffer
		_, err := List(t.Context(), bufio.NewWriter(&listing), dir)
		must(t, err, change(dir))
		if _, err := Compare(t.Context(), dir, &listing); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func FuzzListing(f *testing.F) {
	dir := f.TempDir()
	f.Add(fileSum{name: "./"}.line())
	f.Fuzz(func(t *testing.T, listing string) {
		_, err := Compare(t.Context(), dir, strings.NewReader(listing+"\nsurplus"))
		if err == nil || strings.Contains(err.Error(), "\n") {
			t.Errorf("got %v", err)
		}
	})
}
