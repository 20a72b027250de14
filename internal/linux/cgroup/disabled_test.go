package cgroup

import "testing"

func TestMemoryDisabled(t *testing.T) {
	const head = "#subsys_name\thierarchy\tnum_cgroups\tenabled\ncpu\t0\t40\t1\n"
	for _, c := range []struct {
		cgroups, cmdline string
		want             bool
	}{
		{head + "memory\t0\t40\t0\n", "quiet", true},
		{head + "memory\t0\t40\t1\n", "cgroup_disable=memory cgroup_enable=memory", false},
		{head, "quiet cgroup_disable=memory\n", true},
		{head, "cgroup_disable=pressure,memory", true},
		{head, "cgroup_disable=memory quiet cgroup_enable=memory", false},
		{head, "cgroup_disable=pressure", false},
		{"", "", false},
	} {
		if got := memoryDisabled(c.cgroups, c.cmdline); got != c.want {
			t.Errorf("%q and %q: %v", c.cgroups, c.cmdline, got)
		}
	}
}
