package cgroup

import (
	"fmt"
	"testing"
)

const hybrid = `37 36 0:33 / /cg/cpuset rw - cgroup cgroup rw,cpuset
38 36 0:34 / /cg/cpu,cpuacct rw shared:9 - cgroup cgroup rw,cpu,cpuacct
40 36 0:36 /docker/c /cg/my\040memory rw - cgroup cgroup rw,memory
46 36 0:42 / /cg/unified rw - cgroup2 cgroup2 rw
`

func TestLocate(t *testing.T) {
	for membership, want := range map[string]string{
		"3:cpuset:/\n2:cpu,cpuacct:/a:b\n0::/a\n": "[{/cg/cpu,cpuacct/a:b false [cpu]}]",
		"4:memory:/docker/c/unit\n":               "[{/cg/my memory/unit false [memory]}]",
		"4:memory:/docker/c2\n":                   "[]", // outside the mounted subtree
		"5:pids:/\n":                              "[]", // not mounted
		"1:name=systemd:/\n0::/\n":                "[{/cg/unified true []}]",
		"0::/../other\n":                          "[]", // outside the cgroup namespace
	} {
		if got := fmt.Sprint(locate(membership, hybrid)); got != want {
			t.Errorf("%q: %s, want %s", membership, got, want)
		}
	}
}

func FuzzLocate(f *testing.F) {
	f.Add("2:cpu,cpuacct:/a\n0::/a\n", hybrid)
	f.Fuzz(func(t *testing.T, membership, mountinfo string) {
		g := locate(membership, mountinfo)
		for _, d := range g {
			if d.V2 && len(g) > 1 || !d.V2 && len(d.Controllers) == 0 {
				t.Fatal(g)
			}
		}
	})
}
