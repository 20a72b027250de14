//go:build linux && !client

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestAddressPoolsInDockersForms(t *testing.T) {
	for saved, want := range map[string]string{
		"default-address-pool: 10.200.0.0/16":                              "[{10.200.0.0/16 24}]",
		"default-address-pool: [10.200.0.0/26, 'fd00:1::/48']":             "[{10.200.0.0/26 26} {fd00:1::/48 64}]",
		"default-address-pool: size=20,base=172.17.0.0/12":                 "[{172.16.0.0/12 20}]",
		"default-address-pool: {base: 10.200.0.0/16}":                      "[{10.200.0.0/16 24}]",
		`"default-address-pools": [{"base": "10.200.0.0/16", "size": 27}]`: "[{10.200.0.0/16 27}]",

		"default-address-pool: 10.200.0.0":                                     "expected a range",
		"default-address-pool: size=24":                                        "expected a range",
		"default-address-pool: base=10.1.0.0/16,base=10.2.0.0/16":              "expected a range",
		"default-address-pool: {base: 10.200.0.0/16, length: 24}":              "expected a range",
		"default-address-pool: {base: [10.200.0.0/16]}":                        "needs a plain value",
		"default-address-pool: base=10.200.0.0/16,size=8":                      "expected a length from /16 to /30",
		"default-address-pool: 169.254.0.0/17":                                 "overlaps 169.254.0.0/16",
		"default-address-pool: 10.1.0.0/16\ndefault-address-pools: 10.0.0.0/8": "keep one",
	} {
		f := daemonFlags{config: filepath.Join(t.TempDir(), "daemon.yaml")}
		if err := os.WriteFile(f.config, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		fl := pflag.NewFlagSet("", pflag.ContinueOnError)
		texts := fl.StringArray(poolSetting, nil, "")
		loadErr := f.load(fl)
		pools, err := parsePools(*texts)
		if got := fmt.Sprint(pools, loadErr, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", saved, got, want)
		}
	}
}

func FuzzPools(f *testing.F) {
	f.Add("base=10.200.0.0/16,size=24")
	f.Add("fd00::/48")
	f.Fuzz(func(t *testing.T, text string) {
		pools, err := parsePools([]string{text})
		if err != nil && strings.Contains(err.Error(), "\n") {
			t.Errorf("the error has several lines: %v", err)
		}
		if err == nil && pools[0].Validate() != nil {
			t.Errorf("%q gives %v", text, pools)
		}
	})
}
