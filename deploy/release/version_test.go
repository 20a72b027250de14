package main

import (
	"regexp"
	"testing"
	"time"
)

var history = [][2]string{
	{"7e5da16", "0.0.0+19700101000000.7e5da16"},
	{"v1.2.3-dev-900-g7e5da16", "1.2.3~dev+19700101000000.900.g7e5da16"},
	{"v1.2.3-rc.1", "1.2.3~rc.1"},
	{"v1.2.3-rc.1-4-gabc1234", "1.2.3~rc.1+4.gabc1234"},
	{"v1.2.3-rc.2", "1.2.3~rc.2"},
	{"v1.2.3", "1.2.3"},
	{"v1.2.3-dirty", "1.2.3+0.dirty"},
	{"v1.2.3-9-gfff1234", "1.2.3+9.gfff1234"},
	{"v1.2.3-10-g0001234", "1.2.3+10.g0001234"},
	{"1.2.4", "1.2.4"},
}

func TestVersionsSortLikeCommits(t *testing.T) {
	need(t, "dpkg", "rpm")
	last := "0"
	for _, c := range history {
		v, err := packageVersion(c[0], time.Unix(0, 0).UTC())
		if err != nil || v != c[1] {
			t.Fatalf("%s is %s (%v), want %s", c[0], v, err, c[1])
		}
		sh(t, ".", `dpkg --compare-versions $1 lt $2
			test $(rpm --eval "%{lua: print(rpm.vercmp('$1', '$2'))}") = -1`, last, v)
		last = v
	}
}

func FuzzPackageVersion(f *testing.F) {
	for _, c := range history {
		f.Add(c[0])
	}
	f.Add("v1.2.3-../x")
	valid := regexp.MustCompile(`^[0-9][0-9A-Za-z.+~]*$`)
	f.Fuzz(func(t *testing.T, described string) {
		if v, err := packageVersion(described, time.Time{}); err == nil && !valid.MatchString(v) {
			t.Errorf("%q is %q", described, v)
		}
	})
}
