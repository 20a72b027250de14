package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// loadSettings returns the host name and the name servers that a configuration file sets, or the error.
func loadSettings(t *testing.T, saved string) string {
	f := daemonFlags{config: filepath.Join(t.TempDir(), "daemon.yaml")}
	if err := os.WriteFile(f.config, []byte(saved), 0o600); err != nil {
		t.Fatal(err)
	}
	fl := pflag.NewFlagSet("", pflag.ContinueOnError)
	hostname, dns := fl.String("hostname", "none", ""), fl.StringArray("dns", nil, "")
	if err := f.load(fl); err != nil {
		return strings.TrimPrefix(err.Error(), f.config+": ")
	}
	return fmt.Sprint(*hostname, " ", *dns)
}

func TestConfigurationAsPeopleSaveIt(t *testing.T) {
	for _, c := range []struct{ saved, want string }{
		{"# nothing\n", "none []"},
		{"\ufeffhostname: a\r\ndns:\r\n  - b\r\n  - c\r\n", "a [b c]"},
		{"bridge-nat: host\nhostname: a\n", "a []"},
		{"bridge-nat: fabric\nhostname: a\n", "a []"},
		{"hostname:\ta\rdns: b\r", "a [b]"},
		{"\xff\xfed\x00n\x00s\x00:\x00 \x00b\x00", "none [b]"},
		{"---\nhostname: 007\ndns: [1.10, 2026-01-02]\n---\n", "007 [1.10 2026-01-02]"},
		{"hostname: &h a\ndns: [*h]", "a [a]"},
		{"hostname: ''\ndns:\n#  - b\n", " []"},
		{"dns:\n\t- b\n", "line 2: this is not YAML: the line is indented by a tab: use spaces"},
		{"hostname: a\ndns:\u00a0b\nc: d\n", "line 2: this is not YAML: the line has a no-break space: use plain ones"},
		{"hostname: a\ndns:\n  - b\n  - c\n - d\n", "line 5: this is not YAML: did not find expected key, " +
			"while parsing a block mapping that begins in line 1"},
		{"hostname=a\n", "line 1: write each setting as `name: value`, with the space"},
		{"hostname:\n", `line 1: hostname needs a plain value; "" is the empty one`},
		{"hostname: {a: b}\n", `line 1: hostname needs a plain value; "" is the empty one`},
		{"dns: a\ndns: b\n", `line 2: this is not YAML: mapping key "dns" already defined at line 1`},
		{"dns: a\n---\nhostname: b\n", "line 2: a second document begins: remove the ---, or give it a file of its own"},
	} {
		if got := loadSettings(t, c.saved); got != c.want {
			t.Errorf("%q:\n got %s\nwant %s", c.saved, got, c.want)
		}
	}
}

func FuzzSettings(f *testing.F) {
	f.Add("a: &x [b]\n<<: {c: *x}\n---\n")
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := parseSettings(text); err != nil && strings.Contains(err.Error(), "\n") {
			t.Errorf("the error has several lines: %v", err)
		}
	})
}
